package backups

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The store is lost during a rollout under load, and restored from a snapshot. Running instances are adopted, newer
// ones are not changed without an order, the rollout continues, and no request fails.
func TestRestoreInTheMiddleOfARollout(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.2)
	c.Must(append(c.Shop("version=2", "bake=30s"), "-detach")...)
	c.Await("the bake of revision 2", func() bool { return c.Rollout().Phase == core.RolloutBaking })
	file := filepath.Join(c.Dir, "baking.instar")
	manifest := c.Saved(file)

	// The following changes will be lost: revision 2 is rolled back, and revision 1 gets one more instance.
	baking := c.Rollout()
	c.Must("rollout", "abort", baking.ID())
	c.Await("the rollback", func() bool { return c.Rollout().Phase == core.RolloutRolledBack })
	c.Must("service", "scale", "shop", "3")
	c.Await("a third instance", func() bool { return len(c.Serving()) == 3 })
	c.Await("the end of revision 2", func() bool { return len(c.Births.Alive()) == 3 })
	before := c.Births.Alive()
	harness.FailOn(t, c.Node.Kill())
	harness.FailOn(t, os.RemoveAll(filepath.Join(c.Dir, "d", "store")))
	c.Restore(file)

	c.Await("every target to report its instances", func() bool {
		view, ok := c.Recovery()
		return ok && len(view.Silent) == 0 && len(view.Findings) > 0
	})
	view, _ := c.Recovery()
	if view.Restored == nil || view.Restored.Previous != manifest.Head {
		t.Errorf("the first record names %+v, the snapshot has %+v", view.Restored, manifest.Head)
	}
	if view.Classes[core.ClassAdopt] == 0 || view.Classes[core.ClassExcess] == 0 || view.Classes[core.ClassMissing] == 0 {
		t.Errorf("found %v, want something to adopt, something in excess, and something missing", view.Classes)
	}
	if code, out := c.Instar("service", "scale", "shop", "5"); code == 0 || !strings.Contains(out, "approv") {
		t.Errorf("a verb before the approval: exit code %d\n%s", code, out)
	}
	if now := c.Births.Alive(); len(now) != len(before) {
		t.Errorf("before the approval %d instances run, before the restore it were %d", len(now), len(before))
	}
	c.Must("recovery", "approve", "-yes")
	c.Await("the recovery's end", func() bool { _, ok := c.Recovery(); return !ok })
	c.Await("the rollout's end", func() bool {
		r := c.Rollout()
		return r.Phase.Over() || r.Phase == core.RolloutRetiring
	})
	c.Await("the wanted instances", func() bool { return len(c.Serving()) == c.Service().Service.Count })

	result := customers.Stop()
	for _, line := range result.Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	if result.Lost != 0 {
		t.Errorf("I8: %d of %d WebSocket sessions were lost", result.Lost, result.Sessions)
	}
	// All records before the snapshot must be in the restored log.
	checkpoint, err := c.Node.API.Checkpoint(t.Context())
	harness.FailOn(t, err)
	if !strings.Contains(checkpoint.Head.Origin, "/2.") || checkpoint.Head.Size <= manifest.Head.Size {
		t.Errorf("the log continues as %s with %d records, after %d of %s",
			checkpoint.Head.Origin, checkpoint.Head.Size, manifest.Head.Size, manifest.Head.Origin)
	}
	c.Must("audit", "verify")
}

// A snapshot replaces the state of a running cluster. Instances that are not in the snapshot stop only with
// -destroy-unknown.
func TestRestoreInPlace(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	c.Deploy("version=2", "keep_previous=0s")
	c.Await("revision 1 gone", func() bool { return len(c.Instances()) == 2 })
	second := c.Serving()
	customers := c.Customers(0.2)

	c.Must("snapshot", "restore", file, "-yes")
	if status, err := c.Node.API.Status(t.Context()); err != nil || !strings.HasSuffix(status.Origin, "/2") {
		t.Errorf("the status has the origin %q, %v; want generation 2", status.Origin, err)
	}
	c.Await("what is found", func() bool {
		view, ok := c.Recovery()
		return ok && len(view.Silent) == 0 && view.Classes[core.ClassUnknown] == 2
	})
	if _, err := c.Node.API.ApproveRecovery(t.Context(), client.Write{},
		core.ApproveRequest{DestroyUnknown: true}); err != nil {
		t.Fatal(err)
	}
	c.Await("the recovery's end", func() bool { _, ok := c.Recovery(); return !ok })
	c.Await("revision 1", func() bool { return c.Service().Service.Active == 1 && len(c.Serving()) == 2 })
	result := customers.Stop()
	for _, line := range result.Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	for id := range c.Instances() {
		if _, old := second[id]; old {
			t.Errorf("%s of revision 2 is in the restored state", id)
		}
	}
	if alive := c.Births.Alive(); len(alive) != 2 {
		t.Errorf("%d instances run, want the 2 of revision 1: %v", len(alive), alive)
	}
}

// An incomplete snapshot, or one of another cluster, changes nothing.
func TestRestoreRefuses(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	data, err := os.ReadFile(file)
	harness.FailOn(t, err)
	bad := filepath.Join(c.Dir, "bad.instar")
	harness.FailOn(t, os.WriteFile(bad, data[:len(data)/2], 0o600))
	seq := c.Seq()
	for _, args := range [][]string{
		{"snapshot", "verify", bad},
		{"snapshot", "restore", bad, "-yes"},
		{"snapshot", "inspect", "testdata/shop.hcl"},
		{"recovery", "approve", "-yes"},
	} {
		if code, out := c.Instar(args...); code != 1 {
			t.Errorf("%v: exit code %d\n%s", args, code, out)
		}
	}
	if now := c.Seq(); now != seq {
		t.Errorf("%d records, before it were %d", now, seq)
	}
	out, err := exec.Command(filepath.Join(harness.Built.Bin, "instard"), "restore",
		"-data-dir", filepath.Join(c.Dir, "d"), file).CombinedOutput()
	if err == nil {
		t.Errorf("restored under a running daemon:\n%s", out)
	}
}
