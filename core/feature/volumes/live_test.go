package volumes

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// requestSnapshot requests a snapshot of the volumes a and b of a running service, in a cluster with a level.
func requestSnapshot(
	t *testing.T, level int, a core.SnapshotWay, tasks ...core.TaskSpec,
) (*Feature, core.VolumeSnapshot) {
	t.Helper()
	f := newFeature(t)
	spec := core.Spec{
		Volumes: []core.VolumeSpec{{Name: "a", Path: "a", SnapshotBy: a}, {Name: "b", Path: "b"}}, Tasks: tasks,
	}
	f.write(t, func(tx *state.Tx) {
		state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: core.Format, Level: level})
		state.Revisions.Put(tx, "shop/2", core.Revision{Format: core.Format, Service: "shop", Number: 2, Spec: spec})
		state.Instances.Put(tx, "shop-a", core.Instance{
			Format: core.Format, ID: "shop-a", Service: "shop", Revision: 2, Node: "n1", Desired: core.DesiredRun,
		})
		planning.PutVolumes(tx, "shop", "n1", &spec, time.Now())
	})
	s, err := f.SaveVolumes(t.Context(), core.Meta{Principal: "local:ann", Verb: "volume.snapshot"}, "shop", nil)
	if err != nil {
		t.Fatal(err)
	}
	return f, s
}

func TestWayOfASnapshot(t *testing.T) {
	tasks := []core.TaskSpec{{Name: "pause", When: core.TaskBeforeSnapshot}}
	for name, c := range map[string]struct {
		level        int
		by           core.SnapshotWay
		tasks        []core.TaskSpec
		live, frozen bool
	}{
		"the default":       {level: core.LevelResilience, live: true, frozen: true},
		"an older member":   {level: core.LevelShutdown},
		"one needs restart": {level: core.LevelResilience, by: core.SnapshotByRestart},
		"tasks":             {level: core.LevelResilience, tasks: tasks, live: true},
		"tasks and freeze":  {level: core.LevelResilience, by: core.SnapshotByFreeze, tasks: tasks, live: true, frozen: true},
	} {
		if _, s := requestSnapshot(t, c.level, c.by, c.tasks...); s.Live != c.live || s.Frozen != c.frozen {
			t.Errorf("%s: live is %t, and frozen is %t", name, s.Live, s.Frozen)
		}
	}
}

// If the node cannot freeze the instance, new instances wait for the snapshot, unless a restore has begun.
func TestSnapshotFallsBackToARestart(t *testing.T) {
	for restore, want := range map[core.VolumeState]core.VolumeState{
		core.VolumeRestored: core.VolumeReady, core.VolumeWaiting: core.VolumeFailed,
	} {
		f, s := requestSnapshot(t, core.LevelResilience, "")
		f.write(t, func(tx *state.Tx) {
			state.VolumeRestores.Put(tx, "shop", core.VolumeRestore{
				Format: core.Format, Service: "shop", State: restore, Volumes: []string{"a"},
			})
			(&step{tx: tx, service: "shop"}).acceptReady(&s, &core.VolumeStatus{NotFrozen: "no control group"})
		})
		s, _ = state.VolumeSnapshots.Get(f.State.View(), s.ID())
		if s.State != want || want == core.VolumeReady && (s.Live || s.Frozen || s.NotFrozen == "") {
			t.Errorf("with a restore that is %s, the snapshot is %+v", restore, s)
		}
	}
}
