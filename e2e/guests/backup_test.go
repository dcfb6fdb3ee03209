package guests

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// haltingSector prints a boot sector that stops the processor.
const haltingSector = `printf '\372\364'; head -c 508 /dev/zero; printf '\125\252'`

// haltingDisk has that sector, and 300 MiB that cannot be compressed.
const haltingDisk = "{ " + haltingSector + "; head -c 300M /dev/urandom; } >db.raw"

// haltingService runs the disk in a directory.
const haltingService = `service "db" {
	grace = "1s"
	artifact { source = "%s/db.raw" }
	compute "libvirt" {}
	rollout { bake = "0s" }
}`

func TestBackupNeedsNoRoomForADisk(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	h, bin := harness.StartLibvirt(t)
	options := node.Options{Bin: bin, Config: h.Dir + "/instard.hcl"}
	harness.FailOn(t, os.WriteFile(options.Config, []byte(h.Target()), 0o600))
	onSmallDisk := func(dir string) {
		harness.FailOn(t, os.Mkdir(dir, 0o711))
		harness.FailOn(t, unix.Mount("data", dir, "tmpfs", 0, "size=256m,mode=711"))
		t.Cleanup(func() { harness.FailOn(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	}

	c := harness.StartCluster(t, options, onSmallDisk)
	c.AwaitOutput(" healthy", "driver", "show", "libvirt")
	want := harness.ScriptIn(t, h.Dir, haltingDisk+"; cksum <db.raw")
	c.ApplyDeclarations(fmt.Sprintf(haltingService, h.Dir))

	repository, password := harness.ResticPlace(t)
	c.Must("backup", "init", repository, "-password-file", password)
	c.Must("backup", "create")
	harness.FailOn(t, c.Node.Teardown(t.Context()))
	harness.ScriptIn(t, h.Dir, "rm -r db.raw storage")

	c = harness.StartCluster(t, options, onSmallDisk)
	c.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	wantDisk := func(which string) {
		if got := harness.ScriptIn(t, h.Dir, "cat storage/*/images/*/disk | cksum"); got != want {
			t.Errorf("the %s disk has the checksum %s, want %s", which, got, want)
		}
	}
	wantDisk("restored")

	// Only the backup has a whole copy now. The next one is complete all the same, and nothing is left to clear up.
	c.Must("backup", "resume")
	harness.ScriptIn(t, h.Dir, "echo rot | dd bs=1M seek=100 conv=notrunc of=$(echo storage/*/images/*/disk)")
	c.Must("backup", "create")
	wantDisk("repaired")
}
