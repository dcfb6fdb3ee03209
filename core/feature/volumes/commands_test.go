package volumes

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// newFeature returns the feature on a state in which revision 2 of the shop serves.
func newFeature(t *testing.T) *Feature {
	t.Helper()
	st := state.New(coretest.NewStore())
	go func() { _ = st.Run(t.Context()) }()
	if err := st.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	f := New(st, deploy.New(deploytest.Config(st)), time.Now)
	f.write(t, func(tx *state.Tx) {
		shop := core.Service{Format: core.Format, Name: "shop", Count: 2, Revision: 2, Active: 2, Revisions: 2}
		state.Services.Put(tx, "shop", shop)
		state.Nodes.Put(tx, "n1", core.Node{Format: core.Format, Name: "n1"})
	})
	return f
}

func (f *Feature) write(t *testing.T, change func(*state.Tx)) {
	t.Helper()
	_, err := f.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		change(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A volume can be removed when no revision uses it. A later volume with the same name is a new one.
func TestRemoveVolume(t *testing.T) {
	f, meta := newFeature(t), core.Meta{Principal: "local:ann", Verb: "volume.remove"}
	spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}}
	f.write(t, func(tx *state.Tx) {
		state.Revisions.Put(tx, core.RevisionID("shop", 2), core.Revision{
			Format: core.Format, Service: "shop", Number: 2, Spec: spec,
		})
		state.Instances.Put(tx, "shop-a", core.Instance{
			Format: core.Format, ID: "shop-a", Service: "shop", Revision: 2, Node: "n3", Desired: core.DesiredRun,
		})
		planning.PutVolumes(tx, "shop", "n3", &spec, time.Now())
	})
	if _, err := f.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsConflict(err) {
		t.Errorf("removed while an instance uses it: %v", err)
	}
	f.write(t, func(tx *state.Tx) {
		state.Members.Put(tx, "n3", core.Member{Format: core.Format, Name: "n3", State: core.MemberRemoved})
	})
	if _, err := f.RemoveVolume(t.Context(), meta, "shop/data"); err != nil {
		t.Errorf("its node is removed, and yet: %v", err)
	}
	if _, err := f.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsNotFound(err) {
		t.Errorf("removed twice: %v", err)
	}
	f.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "shop", "n1", &spec, time.Now()) })
	if vol, _ := state.Volumes.Get(f.State.View(), "shop/data"); vol.Node != "n1" || vol.Number != 2 || vol.Removed != 1 {
		t.Errorf("the next one is %+v", vol)
	}
}

// Volumes are restored from a snapshot after the current data was saved, and only while no rollout is running.
func TestRestoreVolumes(t *testing.T) {
	f, meta := newFeature(t), core.Meta{Principal: "local:ann", Verb: "volume.restore"}
	spec := core.Spec{
		Volumes: []core.VolumeSpec{
			{Name: "data", Path: "data"}, {Name: "logs", Path: "logs"}, {Name: "host", Path: "host", Source: "/srv/x"},
		},
	}
	f.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "shop", "n1", &spec, time.Now()) })
	if _, err := f.SaveVolumes(t.Context(), meta, "shop", []string{"host"}); core.CodeOf(err) != core.CodeUnsupported {
		t.Errorf("a snapshot of a directory of the node: %v", err)
	}
	if _, err := f.SaveVolumes(t.Context(), meta, "shop", []string{"other"}); !core.IsNotFound(err) {
		t.Errorf("a snapshot of nothing: %v", err)
	}
	meta.RequestID = "once"
	first, err := f.SaveVolumes(t.Context(), meta, "shop", nil)
	if err != nil || len(first.Volumes) != 2 || first.State != core.VolumeWaiting || first.Node != "n1" {
		t.Fatalf("the snapshot is %+v, %v", first, err)
	}
	if again, err := f.SaveVolumes(t.Context(), meta, "shop", nil); err != nil || again.Name != first.Name {
		t.Errorf("the same request again: %+v, %v", again, err)
	}
	meta.RequestID = ""
	if _, err := f.RestoreVolumes(t.Context(), meta, "shop", first.Name, nil); !core.IsConflict(err) {
		t.Errorf("back to a snapshot that is not there yet: %v", err)
	}
	if _, err := f.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsConflict(err) {
		t.Errorf("removed while it is copied: %v", err)
	}
	f.write(t, func(tx *state.Tx) {
		first.State = core.VolumeSaved
		state.VolumeSnapshots.Put(tx, first.ID(), first)
	})
	restore, err := f.RestoreVolumes(t.Context(), meta, "shop", first.Name, []string{"data"})
	if err != nil || len(restore.Volumes) != 1 || restore.Saved == "" || restore.Saved == first.Name {
		t.Fatalf("the restore is %+v, %v", restore, err)
	}
	if saved, _ := state.VolumeSnapshots.Get(f.State.View(),
		core.VolumeSnapshotID("shop", restore.Saved)); len(saved.Volumes) != 1 || saved.Volumes[0].Name != "data" {
		t.Errorf("saved first is %+v", saved)
	}
	if _, err := f.RemoveVolumeSnapshot(t.Context(), meta, "shop", first.Name); !core.IsConflict(err) {
		t.Errorf("a snapshot is removed that is needed: %v", err)
	}
}

// No instance creates a renamed volume again, until an operator removes the old name.
func TestARenamedVolumeIsNotCreatedAgain(t *testing.T) {
	f, meta := newFeature(t), core.Meta{Principal: "local:ann", Verb: "volume.rename"}
	spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}, {Name: "logs", Path: "logs"}}}
	f.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "db", "n1", &spec, time.Now()) })
	for to, code := range map[string]core.Code{
		"db/logs": core.CodeConflict, "pg": core.CodeInvalid, "../x": core.CodeInvalid,
	} {
		if _, err := f.RenameVolume(t.Context(), meta, "db/data", to); core.CodeOf(err) != code {
			t.Errorf("renamed to %s: %v", to, err)
		}
	}
	if _, err := f.RenameVolume(t.Context(), meta, "db/data", "pg/data"); err != nil {
		t.Fatal(err)
	}
	isCreated := func() bool {
		f.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "db", "n1", &spec, time.Now()) })
		vol, _ := state.Volumes.Get(f.State.View(), "db/data")
		return vol.Exists()
	}
	if isCreated() {
		t.Error("an instance has created the volume again")
	}
	if _, err := f.RemoveVolume(t.Context(), meta, "db/data"); err != nil || !isCreated() {
		t.Errorf("the old name is not free after its removal: %v", err)
	}
	if vol, _ := state.Volumes.Get(f.State.View(), "pg/data"); !vol.Exists() || vol.Node != "n1" {
		t.Errorf("the renamed volume is %+v", vol)
	}
}

// An abort with -restore-data needs a snapshot as soon as the new revision has started.
func TestAbortNeedsASnapshotAfterTheStart(t *testing.T) {
	for _, test := range []struct {
		phase    core.RolloutPhase
		snapshot *core.VolumeSnapshot
		want     bool
	}{
		{core.RolloutProvisioning, nil, false},
		{core.RolloutVerifying, &core.VolumeSnapshot{State: core.VolumeSaving}, false},
		{core.RolloutBaking, nil, true},
		{core.RolloutBaking, &core.VolumeSnapshot{State: core.VolumeRemoving}, true},
	} {
		view := &rollout.View{
			Rollout: &core.Rollout{Recreate: true, Phase: test.phase}, Data: rollout.Data{Snapshot: test.snapshot},
		}
		if hasStartedOnData(view) != test.want {
			t.Errorf("in phase %s with the snapshot %+v: want %t", test.phase, test.snapshot, test.want)
		}
	}
}
