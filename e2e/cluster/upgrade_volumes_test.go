package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// recordedRows is what record/volumes writes to the file rows of the volume db/data.
const recordedRows = "first\nsecond\n"

// eachRecorded unpacks one kind of archive of each release, and runs a test with that directory.
func eachRecorded(t *testing.T, kind string, test func(t *testing.T, dir string)) {
	archives, err := filepath.Glob(filepath.Join(releasedDir, "*-"+kind+".tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("%s has no %s: %v", releasedDir, kind, err)
	}

	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			dir := t.TempDir()
			harness.Execute(t, "tar", "-xzf", archive, "-C", dir)
			test(t, dir)
		})
	}
}

// A new machine restores everything from the repository of an earlier version, and goes on with it.
func TestBackupsOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	need.Root(t)
	need.Program(t, "restic")
	eachRecorded(t, "backups", func(t *testing.T, dir string) {
		b := &harness.BackedUp{Path: os.Getenv("PATH")}
		b.StartMachine(t, "main", "second")
		repository, password := filepath.Join(dir, "repository"), filepath.Join(dir, "password")

		t.Log(b.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password))
		if rows := b.InVolume("cat rows"); rows != recordedRows {
			t.Errorf("the volume has %q", rows)
		}
		b.Must("wait", "db")
		if words := b.InVolume("sort -u starts"); words != "a-password-of-this-fixture\n" {
			t.Errorf("the service has started with the secrets %q", words)
		}

		b.Must("backup", "init", repository, "-password-file", password)
		b.Must("backup", "resume")
		b.Must("backup", "create")
		b.Must("backup", "check")
		if list := b.Must("backup", "list"); strings.Count(list, " complete") != 3 {
			t.Errorf("want three complete backups:\n%s", list)
		}
	})
}

// The copy that a node of an earlier version has received counts as whole, and becomes the volume in a failover.
func TestCopiesOfEarlierVersions(t *testing.T) {
	t.Parallel()
	eachRecorded(t, "copy", func(t *testing.T, dir string) {
		volumes := volumedir.Dir(filepath.Join(dir, "volumes"))
		held := volumes.ReadHeld("db")
		if !volumes.Holds(&held, []core.VolumeName{{Service: "db", Name: "data", Number: 1}}) || held.Taken.IsZero() {
			t.Fatalf("the copy is not whole: %+v", held)
		}

		held.Move = "failover"
		harness.FailOn(t, volumes.WriteHeld(&held))
		harness.FailOn(t, volumes.Arrive(&core.Volume{Service: "db", Name: "data", Number: 2, Arrives: held.Move}))
		if rows, err := os.ReadFile(filepath.Join(volumes.Volume("db", "data", 2), "rows")); string(rows) != recordedRows {
			t.Errorf("the volume has %q, %v", rows, err)
		}
	})
}

// A volume is copied and moved between nodes of both versions, in both directions, and loses no write. The level rises
// with the last node.
func TestUpgradeWithCopiesOfAVolume(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	upgradeWithCopies(t, releasedBinaries(t), func(*harness.Replicated, int) {})
}

// A node of level 11 cannot compare a volume that moves to it, so the original is kept.
func TestUpgradeWithCopiesThatCannotBeCompared(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	upgradeWithCopies(t, binariesOf(t, releaseOfLevel11), func(r *harness.Replicated, source int) {
		waittest.Until(t, "the original is set aside", func() bool {
			aside, _ := filepath.Glob(r.Volumes(source, ".snapshots/db/*/data/db")) // the pattern is valid
			return len(aside) == 1
		})
	})
}

// upgradeWithCopies calls movedToOld when the volume has moved from an upgraded node to one with the programs of old.
func upgradeWithCopies(t *testing.T, old string, movedToOld func(r *harness.Replicated, source int)) {
	need.Program(t, "rsync")
	m, ctx := harness.NewMembersBy(t, old, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		o.Member, o.NodeConfig, o.Config = `node_grace = "30s"`, nil, harness.ReplicatedNode
	})
	r := &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: t.TempDir()}
	harness.FailOn(t, node.BuildPackage(ctx, harness.Built.Repository, "./e2e/apps/ledger", r.Dir+"/"))
	defer r.LogIfFailed()

	r.Deploy("copies = 3")
	home, holder := r.AwaitCopies()
	writes := r.StartClerks()
	upgrade := func(i int) {
		r.Nodes[i].Use(harness.Built.Bin)
		harness.FailOn(t, r.Nodes[i].Restart(ctx))
		harness.FailOn(t, r.AwaitVoters(ctx, 3))
		r.AwaitCopies()
	}
	moveTo := func(i int) {
		r.Must("volume", "move", "db", "-to", r.Names[i], "-yes")
		r.AwaitCopies()
	}

	upgrade(holder)
	moveTo(holder)
	upgrade(3 - home - holder)
	moveTo(home)
	movedToOld(r, holder)
	upgrade(home)
	waittest.Until(t, "the level rises", func() bool {
		status, err := r.Nodes[0].API.ClusterStatus(ctx)
		return err == nil && status.Level == core.Level
	})
	moveTo(holder)
	writes.Judge(time.Now())
}
