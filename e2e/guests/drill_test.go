package guests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The task is another guest. It asks the first one for its rows, and must not reach the route of the real node.
const countedRows = `
	volume "data" { path = "data" }
	health "http" {
		interval    = "1s"
		timeout     = "10s"
		healthy_for = "1s"
	}
	env = { DB = service.db.url, RELEASE = "%d" }
	task "rows" {
		when    = "drill"
		command = ["sh", "-c", <<-END
			! wget -T 3 -O - http://%s/ && test $(wget -qO - --post-data 'cat /data/orders | wc -l' $DB/cgi-bin/sh) = 3
		END
		]
	}
`

// sandboxedGuests returns the QEMU processes that run below a directory of drills.
func sandboxedGuests(dir string) (pids []string) {
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range all {
		name, _ := os.ReadFile(process + "/comm")
		if !strings.HasPrefix(string(name), "qemu-system") {
			continue
		}
		if mounts, _ := os.ReadFile(process + "/mountinfo"); strings.Contains(string(mounts), dir) {
			pids = append(pids, filepath.Base(process))
		}
	}
	return pids
}

func TestDrillBootsADisk(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSmallHost(t)
	release := func(number int) string {
		text := s.declare("db", fmt.Sprintf(countedRows, number, s.hosts.Address(1)))
		path := filepath.Join(t.TempDir(), "db.hcl")
		harness.FailOn(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	s.Must("apply", "-yes", release(1))
	s.awaitAnswer()
	live := s.virsh("list --name")

	repository, password := harness.ResticPlace(t)
	s.Must("backup", "init", repository, "-password-file", password)
	s.Must("backup", "create")
	s.MustContain(s.MustFail("backup", "drill"), "task rows")

	// The disk is a part of its own, so the leader has not collected it in the state file.
	listing := harness.ScriptIn(t, s.Dir, fmt.Sprintf("restic --no-cache -r %q -p %q snapshots", repository, password))
	s.MustContain(listing, "image.tar")

	s.run("seq 3 >/data/orders")
	s.Must("backup", "create")
	s.MustContain(s.Must("backup", "drill"), "passed")
	t.Log(s.Must("apply", "-rehearse", release(2)))

	ended := s.Start("backup", "drill")
	s.Await("a guest runs in the sandbox", func() bool { return len(sandboxedGuests(s.Dir)) > 0 })
	harness.FailOn(t, s.Node.Kill())
	s.Await("no guest of the sandbox is left", func() bool { return len(sandboxedGuests(s.Dir)) == 0 })
	harness.FailOn(t, s.Node.Start(t.Context()))
	<-ended

	if now, data := s.virsh("list --name"), s.run("ls /data"); now != live || data != "orders" {
		t.Errorf("the drills have changed production: guest %s instead of %s, with the files %q", now, live, data)
	}
}

func TestDrillGoesOnWithoutLibvirt(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	h, bin := harness.StartLibvirt(t)
	config := h.Dir + "/instard.hcl"
	harness.FailOn(t, os.WriteFile(config, []byte(h.Target()+`compute "process" "local" {}`), 0o600))
	path := harness.PathWithBroken(t, "libvirtd")
	wrap := func(command []string) []string { return append([]string{"env", path}, command...) }
	c := harness.StartCluster(t, node.Options{Bin: bin, Config: config, Wrap: wrap}, func(string) {})
	c.AwaitOutput(" healthy", "driver", "show", "libvirt")

	harness.ScriptIn(t, h.Dir, "{ "+haltingSector+"; head -c 1M /dev/zero; } >db.raw")
	c.ApplyDeclarations(fmt.Sprintf(haltingService, h.Dir))
	c.ApplyDiary(harness.Diary{Name: "notes", Volume: "data", Word: "x"})
	repository, password := harness.ResticPlace(t)
	c.Must("backup", "init", repository, "-password-file", password)
	c.Must("backup", "create")

	c.MustContain(strings.Join(strings.Fields(c.Must("backup", "drill")), " "),
		"notes: started", "db: not tested: libvirtd does not start in the sandbox: it is broken")
	c.WantExit(1, "not tested", "backup", "drill", "db", "notes")
}
