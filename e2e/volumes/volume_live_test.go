package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// TestDataIsInClusterSnapshots: a schedule saves the cluster with the data of a Redis that holds back its writes for
// the copy and is not replaced. The file is enough to restore the service on an empty machine, with every write that
// was acknowledged before.
func TestDataIsInClusterSnapshots(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	_, port, _ := strings.Cut(c.Listen, ":")
	r := c.ApplyRedis(fmt.Sprintf(`  task "freeze" {
    when    = "before_snapshot"
    command = ["sh", "-c", "redis-cli -p %[1]s save && redis-cli -p %[1]s client pause 600000 write"]
  }
  task "thaw" {
    when    = "after_snapshot"
    command = ["redis-cli", "-p", %[1]q, "client", "unpause"]
    retries = 3
  }
`, port))
	r.More(c)
	c.MustContain(c.MustFail("snapshot", "save", filepath.Join(c.Dir, "early.instar"), "-volumes"),
		"shop/data has no snapshot")
	before := r.Acked.Load()
	backup := filepath.Join(c.Dir, "backup")
	harness.FailOn(t, os.Mkdir(backup, 0o700))
	c.Must("snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", backup, "-volumes")
	c.Await("the schedule has run", func() bool {
		page, err := c.Node.API.Schedules(t.Context(), client.List{})
		if err == nil && len(page.Items) == 1 && page.Items[0].Failing != nil {
			t.Fatal(page.Items[0].Failing.Error)
		}
		return err == nil && len(page.Items) == 1 && page.Items[0].Last != nil
	})
	r.More(c) // the writes go on
	if made := c.Births.Counts(); len(made) != 1 {
		t.Errorf("the instance was replaced for the snapshot: %v", made)
	}
	for _, task := range []string{"freeze", "thaw"} {
		if out := c.Must("task", "history", "shop", task); strings.Count(out, "succeeded") != 1 {
			t.Errorf("%s must have run once:\n%s", task, out)
		}
	}
	c.Must("snapshot", "drill", "-in", backup)
	files, err := filepath.Glob(filepath.Join(backup, "*.instar"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the schedule has saved %v, %v", files, err)
	}
	if m := c.Saved(filepath.Join(c.Dir, "now.instar"), "-volumes"); len(m.Artifacts) != 1 ||
		m.Artifacts[0].Driver != core.VolumesDriver {
		t.Errorf("a snapshot by hand has %+v, want the data of one service", m.Artifacts)
	}
	close(r.Stop)
	r.Group.Wait()

	c.LoseMachine()
	c.Restore(files[0], "-rebuild")
	c.Await("the recovery is approved", func() bool { view, ok := c.Recovery(); return !ok || !view.Approved.IsZero() })
	c.Must("backup", "resume")
	c.Await("the restored schedule, which is due, fails without the data", func() bool {
		page, err := c.Node.API.Schedules(t.Context(), client.List{})
		return err == nil && len(page.Items) == 1 && page.Items[0].Failing != nil
	})
	page, err := c.Node.API.VolumeSnapshots(t.Context(), client.List{})
	page.Items = slices.DeleteFunc(page.Items, func(s core.VolumeSnapshot) bool { return s.State != core.VolumeSaved })
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("the restored cluster has the snapshots %+v, %v", page.Items, err)
	}
	c.Await("the service does not start without its data", func() bool {
		return strings.Contains(c.Must("status"), "instar volume restore shop "+page.Items[0].Name)
	})
	if out, err := c.Node.CLI(t.Context(), "volume", "snapshot", "shop"); err == nil ||
		!strings.Contains(out, "its data is missing") {
		t.Errorf("a snapshot of lost data: %v\n%s", err, out)
	}
	c.Must("volume", "restore", "shop", page.Items[0].Name, "-yes")
	c.Await("the instance with the data serves", func() bool { return len(c.Serving()) == 1 })
	c.Await("the recovery ends", func() bool { _, ok := c.Recovery(); return !ok })
	if missing := missing(t, r, before); missing > 0 {
		t.Errorf("%d of %d writes before the snapshot are missing", missing, before)
	}
	if m := c.Saved(filepath.Join(c.Dir, "after.instar"), "-volumes"); len(m.Artifacts) != 1 ||
		m.Artifacts[0].Digest != page.Items[0].Key() {
		t.Errorf("a snapshot after the restore has %+v, want the restored data and not the replaced", m.Artifacts)
	}

	// The disk of the volumes is not mounted.
	disk := filepath.Join(c.Dir, "d", "volumes")
	c.Must("service", "scale", "shop", "0")
	c.Await("nothing runs", func() bool { return len(c.Births.Alive()) == 0 })
	harness.FailOn(t, os.Rename(disk, disk+".unmounted"))
	c.Must("service", "scale", "shop", "1")
	c.Await("the service waits for its disk", func() bool { return strings.Contains(c.Must("status"), "Mount its disk") })
}
