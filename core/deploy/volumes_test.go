package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// A service with a volume needs a driver that supports volumes. Its rollouts use the strategy recreate.
func TestVolumesNeedADriverThatHasThem(t *testing.T) {
	o, meta := served(t), core.Meta{Principal: "local:ann", Verb: "service.apply"}
	set := declare("three")
	set.Services[0].Count = 1
	set.Services[0].Spec.Rollout = core.RolloutSpec{}
	set.Services[0].Spec.Volumes = []core.VolumeSpec{{Name: "data", Path: "data"}}
	if _, err := o.Plan(t.Context(), meta, set); core.CodeOf(err) != core.CodeInvalid || !strings.Contains(err.Error(), "does not support volumes") {
		t.Errorf("with a driver that has no volumes: %v", err)
	}
	o.write(t, func(tx *state.Tx) {
		state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"),
			core.Driver{Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0", Capabilities: []string{"volumes"}})
		planning.PutVolumes(tx, "shop", "n1", &set.Services[0].Spec, time.Now())
	})
	plan, err := o.Plan(t.Context(), meta, set)
	if err != nil {
		t.Fatal(err)
	}
	if p := plan.Services[0]; p.Strategy != core.StrategyRecreate || len(p.Volumes) != 1 || p.Volumes[0] != "volume shop/data is on node n1" {
		t.Errorf("the plan has strategy %s and volumes %q", p.Strategy, p.Volumes)
	}
	set.Services[0].Spec.Volumes[0].Source = "engine:shop"
	if _, err := o.Plan(t.Context(), meta, set); core.CodeOf(err) != core.CodeInvalid || !strings.Contains(err.Error(), "a volume of a container engine, which the compute driver process does not support") {
		t.Errorf("with a driver that has no engine: %v", err)
	}
}

// A volume can be removed when no revision uses it. A later volume with the same name is a new one.
func TestRemoveVolume(t *testing.T) {
	o, meta := served(t), core.Meta{Principal: "local:ann", Verb: "volume.remove"}
	spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}}
	o.write(t, func(tx *state.Tx) {
		state.Revisions.Put(tx, core.RevisionID("shop", 2), core.Revision{Format: core.Format, Service: "shop", Number: 2, Spec: spec})
		state.Instances.Put(tx, "shop-a", core.Instance{Format: core.Format, ID: "shop-a", Service: "shop", Revision: 2, Node: "n3", Desired: core.DesiredRun})
		planning.PutVolumes(tx, "shop", "n3", &spec, time.Now())
	})
	if _, err := o.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsConflict(err) {
		t.Errorf("removed while an instance uses it: %v", err)
	}
	o.write(t, func(tx *state.Tx) {
		state.Members.Put(tx, "n3", core.Member{Format: core.Format, Name: "n3", State: core.MemberRemoved})
	})
	if _, err := o.RemoveVolume(t.Context(), meta, "shop/data"); err != nil {
		t.Errorf("its node is removed, and yet: %v", err)
	}
	if _, err := o.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsNotFound(err) {
		t.Errorf("removed twice: %v", err)
	}
	o.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "shop", "n1", &spec, time.Now()) })
	if vol, _ := state.Volumes.Get(o.state.View(), "shop/data"); vol.Node != "n1" || vol.Number != 2 || vol.Removed != 1 {
		t.Errorf("the next one is %+v", vol)
	}
}

func (o *Engine) write(t *testing.T, change func(*state.Tx)) {
	t.Helper()
	if _, err := o.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error { change(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// Volumes are restored from a snapshot after the current data was saved, and only while no rollout is running.
func TestRestoreVolumes(t *testing.T) {
	o, meta := served(t), core.Meta{Principal: "local:ann", Verb: "volume.restore"}
	spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}, {Name: "logs", Path: "logs"}, {Name: "host", Path: "host", Source: "/srv/x"}}}
	o.write(t, func(tx *state.Tx) { planning.PutVolumes(tx, "shop", "n1", &spec, time.Now()) })
	if _, err := o.SaveVolumes(t.Context(), meta, "shop", []string{"host"}); core.CodeOf(err) != core.CodeUnsupported {
		t.Errorf("a snapshot of a directory of the node: %v", err)
	}
	if _, err := o.SaveVolumes(t.Context(), meta, "shop", []string{"other"}); !core.IsNotFound(err) {
		t.Errorf("a snapshot of nothing: %v", err)
	}
	meta.RequestID = "once"
	first, err := o.SaveVolumes(t.Context(), meta, "shop", nil)
	if err != nil || len(first.Volumes) != 2 || first.State != core.VolumeWaiting || first.Node != "n1" {
		t.Fatalf("the snapshot is %+v, %v", first, err)
	}
	if again, err := o.SaveVolumes(t.Context(), meta, "shop", nil); err != nil || again.Name != first.Name {
		t.Errorf("the same request again: %+v, %v", again, err)
	}
	meta.RequestID = ""
	if _, err := o.RestoreVolumes(t.Context(), meta, "shop", first.Name, nil); !core.IsConflict(err) {
		t.Errorf("back to a snapshot that is not there yet: %v", err)
	}
	if _, err := o.RemoveVolume(t.Context(), meta, "shop/data"); !core.IsConflict(err) {
		t.Errorf("removed while it is copied: %v", err)
	}
	o.write(t, func(tx *state.Tx) {
		first.State = core.VolumeSaved
		state.VolumeSnapshots.Put(tx, first.ID(), first)
	})
	restore, err := o.RestoreVolumes(t.Context(), meta, "shop", first.Name, []string{"data"})
	if err != nil || len(restore.Volumes) != 1 || restore.Saved == "" || restore.Saved == first.Name {
		t.Fatalf("the restore is %+v, %v", restore, err)
	}
	if saved, _ := state.VolumeSnapshots.Get(o.state.View(), core.VolumeSnapshotID("shop", restore.Saved)); len(saved.Volumes) != 1 || saved.Volumes[0].Name != "data" {
		t.Errorf("saved first is %+v", saved)
	}
	if _, err := o.RemoveVolumeSnapshot(t.Context(), meta, "shop", first.Name); !core.IsConflict(err) {
		t.Errorf("a snapshot is removed that is needed: %v", err)
	}
}

// If the driver does not support volumes any more, a service can still be scaled to zero.
func TestScaleToNoneNeedsNoVolumes(t *testing.T) {
	spec := &core.Spec{Compute: core.Compute{Driver: "process"}, Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}}
	o := served(t)
	for count, refused := range map[int]bool{0: false, 1: true} {
		p := &proposal{kind: kindScale, services: []proposed{{name: "shop", action: core.ActionScale, count: count, spec: spec}}}
		if err := checkVolumes(o.state.View(), p); (err != nil) != refused {
			t.Errorf("a count of %d: %v", count, err)
		}
	}
}
