package volumes

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// dataIs matches the event that a snapshot or a restore of volumes enters a state.
func dataIs(kind core.Kind, state core.VolumeState) harness.Moment {
	return harness.Moment{What: string(kind) + " " + string(state), At: func(e core.Event) bool {
		var v struct{ State core.VolumeState }
		return e.Kind == kind && !e.Delete && json.Unmarshal(e.Object, &v) == nil && v.State == state
	}}
}

// TestSnapshotsOfVolumesSurviveCrashes kills instard and the compute driver in every phase of a snapshot and of a
// restore, while clients write. Each snapshot is complete or does not exist, each restore has replaced all data or
// none, the service serves, and no partial copy is left.
func TestSnapshotsOfVolumesSurviveCrashes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for _, way := range []core.SnapshotWay{core.SnapshotByFreeze, core.SnapshotByRestart} {
		t.Run(string(way), func(t *testing.T) {
			t.Parallel()
			crashSnapshotsAndRestores(t, way)
		})
	}
}

func crashSnapshotsAndRestores(t *testing.T, way core.SnapshotWay) {
	if way == core.SnapshotByFreeze {
		need.Root(t)
	}
	c := harness.NewCluster(t)
	r := c.ApplyRedisWith(fmt.Sprintf("volume \"data\" {\n path = \"data\"\n snapshot_by = %q\n}", way), "")
	type saved struct {
		name   string
		writes int64 // that were acknowledged before
	}
	var all []saved
	for _, moment := range soak.Few([]harness.Moment{
		dataIs(core.KindVolumeSnapshot, core.VolumeWaiting), dataIs(core.KindVolumeSnapshot, core.VolumeSaving),
		dataIs(core.KindVolumeSnapshot, core.VolumeReady), dataIs(core.KindVolumeStatus, core.VolumeSaved),
		dataIs(core.KindVolumeSnapshot, core.VolumeSaved),
	}, 2) {
		r.More(c)
		writes, known := r.Acked.Load(), c.VolumeSnapshots()
		crashWithDriver(c, moment, "volume", "snapshot", "shop")
		dataIsWhole(c, moment.What)
		r.More(c)
		for name, s := range c.VolumeSnapshots() {
			if _, old := known[name]; !old && s.State == core.VolumeSaved {
				all = append(all, saved{name, writes})
			}
		}
	}
	if len(all) == 0 {
		t.Fatal("no snapshot was taken")
	}
	for i, moment := range soak.Few([]harness.Moment{
		dataIs(core.KindVolumeRestore, core.VolumeWaiting), dataIs(core.KindVolumeRestore, core.VolumeRestoring),
		dataIs(core.KindVolumeRestore, core.VolumeReady), dataIs(core.KindVolumeStatus, core.VolumeRestored),
		dataIs(core.KindVolumeRestore, core.VolumeRestored),
	}, 2) {
		from := all[i%len(all)]
		crashWithDriver(c, moment, "volume", "restore", "shop", from.name, "-yes")
		dataIsWhole(c, moment.What)
		r.More(c)
		if restore, err := c.Node.API.VolumeRestore(t.Context(), "shop"); err != nil || restore.Snapshot != from.name ||
			restore.State != core.VolumeRestored {
			t.Fatalf("killed at %s: the restore is %+v, %v", moment.What, restore, err)
		}
		if missing := missing(t, r, from.writes); missing > 0 {
			t.Errorf("killed at %s: %d of %d writes are missing in snapshot %s", moment.What, missing, from.writes, from.name)
		}
	}
	crashWithDriver(c, dataIs(core.KindVolumeSnapshot, core.VolumeRemoving), "volume", "snapshot", "remove", "shop",
		all[0].name, "-yes")
	c.Await("the snapshot is deleted", func() bool { _, there := c.VolumeSnapshots()[all[0].name]; return !there })
	dataIsWhole(c, "the removal")
	close(r.Stop)
	r.Group.Wait()
}

// crashWithDriver is like Crash, and also kills the compute driver before the daemon starts again.
func crashWithDriver(c *harness.Cluster, m harness.Moment, args ...string) {
	c.Helper()
	driver := c.DriverPid("compute_process_local")
	c.Crash(m.What, func(e core.Event) bool {
		if !m.At(e) {
			return false
		}
		if err := syscall.Kill(driver, syscall.SIGKILL); err != nil {
			c.Error(err)
		}
		return true
	}, args...)
}

// dataIsWhole waits until snapshots and restores have ended, and the node has exactly the saved snapshots and no
// partial copy.
func dataIsWhole(c *harness.Cluster, what string) {
	c.Helper()
	volumes := filepath.Join(c.Node.DataDir(), "volumes")
	var there, want, partial []string
	defer func() {
		if c.Failed() {
			c.Logf("after %s: snapshots %v, want %v; partial copies %v", what, there, want, partial)
		}
	}()
	c.Await("only whole snapshots are left after "+what, func() bool {
		there, want, partial = nil, nil, nil
		for _, s := range c.VolumeSnapshots() {
			if !s.State.Over() {
				return false
			}
			if s.State == core.VolumeSaved {
				want = append(want, s.Name)
			}
		}
		restore, err := c.Node.API.VolumeRestore(c.Context(), "shop")
		if err != nil && !core.IsNotFound(err) || err == nil && !restore.State.Over() {
			return false
		}
		entries, err := os.ReadDir(filepath.Join(volumes, ".snapshots", "shop"))
		for _, e := range entries {
			there = append(there, e.Name())
		}
		partial, _ = filepath.Glob(filepath.Join(volumes, "shop", "data", ".*")) // the pattern is valid
		partial = append(partial,
			slices.DeleteFunc(slices.Clone(there), func(name string) bool { return !strings.HasPrefix(name, ".") })...)
		slices.Sort(want)
		return (err == nil || os.IsNotExist(err)) && len(partial) == 0 && slices.Equal(there, want)
	})
	if alive := slices.Collect(maps.Keys(c.Births.Alive())); len(alive) > 1 {
		c.Errorf("after %s, there run %v", what, alive)
	}
}
