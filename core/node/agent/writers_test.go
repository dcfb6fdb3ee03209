package agent_test

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// nodeWithDisk returns a node, and a function that declares a volume on a directory of it.
func nodeWithDisk(t *testing.T) (*node, func(shared bool) func(*core.Spec)) {
	n, disk := makeNode(t), t.TempDir()
	n.bubble, n.volumes = true, volumes.Config{Dir: filepath.Join(t.TempDir(), "volumes"), Allow: []string{disk}}
	n.start()
	return n, func(shared bool) func(*core.Spec) {
		return func(s *core.Spec) {
			s.Volumes = []core.VolumeSpec{{Name: "data", Path: "data", Source: disk, Shared: shared}}
		}
	}
}

// wantWaiting fails unless an instance waits for another one, for longer than a driver may be unavailable.
func (n *node) wantWaiting(id, other string) {
	n.t.Helper()
	n.after(10 * time.Minute)
	if s := n.wantPhase(id, core.InstanceCreating); !strings.Contains(s.Unhealthy, other+" still writes to") {
		n.t.Errorf("%s waits with the reason %q", id, s.Unhealthy)
	}
}

func TestI11SecondWriterWaitsWhateverTheStoreSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, volume := nodeWithDisk(t)
		r := revision(volume(false))
		n.deploy(r, "web-a")
		n.deploy(r, "web-b")
		n.wantWaiting("web-b", "web-a")
		n.desire("web-a", core.DesiredDestroy)
		n.after(time.Minute)
		n.wantPhase("web-b", core.InstanceRunning)
	})
}

func TestSharedVolumeHasSeveralWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, volume := nodeWithDisk(t)
		n.deploy(revision(volume(true)), "web-a", "web-b")
		n.wantPhase("web-a", core.InstanceRunning)
		n.wantPhase("web-b", core.InstanceRunning)
	})
}

// The instance is of another service and an earlier generation, and the store has neither it nor its revision.
func TestI11UnknownWriterOfTheDirectoryIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, volume := nodeWithDisk(t)
		r, other := revision(volume(false)), instance("renamed-a")
		r.Service, other.Service = "renamed", "renamed"
		n.update(func(tx *state.Tx) {
			state.Revisions.Put(tx, "renamed/1", r)
			state.Instances.Put(tx, other.ID, other)
		})
		n.wantPhase(other.ID, core.InstanceRunning)
		n.compute.mu.Lock()
		n.compute.forge = func(i *sdk.Instance) {
			if i.ID == other.ID {
				i.Generation = 0
			}
		}
		n.compute.mu.Unlock()
		n.update(func(tx *state.Tx) {
			state.Revisions.Delete(tx, "renamed/1")
			state.Instances.Delete(tx, other.ID)
		})
		n.restart()
		n.deploy(revision(volume(false)), "web-a")
		n.wantWaiting("web-a", other.ID)

		id := core.FindingID("n1", "noop", "local", other.ID)
		if f, _ := state.Findings.Get(n.state.View(), id); f.Class != core.ClassUnknown {
			t.Errorf("the unknown instance has the finding %+v", f)
		}
		if err := n.compute.Destroy(t.Context(), other.ID, 0); err != nil {
			t.Fatal(err)
		}
		n.after(time.Minute)
		n.wantPhase("web-a", core.InstanceRunning)
		if state.Findings.Seq(n.state.View(), id) != 0 {
			t.Error("the finding outlasts its instance")
		}
	})
}

func TestI11VolumeJobsFailBesideAnUnknownWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := nodeWithDisk(t)
		unknown := sdk.InstanceSpec{ID: "web-old", Cluster: cluster, Service: "web"}
		if _, err := n.compute.Create(t.Context(), unknown); err != nil {
			t.Fatal(err)
		}
		n.restart()
		n.after(time.Minute)
		n.update(func(tx *state.Tx) {
			state.VolumeSnapshots.Put(tx, "web/s", core.VolumeSnapshot{
				Format: core.Format, Service: "web", Name: "s", Node: "n1", Volumes: []core.VolumeCopy{{Name: "data", Number: 1}},
				Reason: core.ReasonBeforeRestore + "earlier", State: core.VolumeWaiting,
			})
			state.VolumeRestores.Put(tx, "web", core.VolumeRestore{
				Format: core.Format, Service: "web", Name: "r", Node: "n1", Snapshot: "earlier",
				Volumes: []string{"data"}, State: core.VolumeWaiting,
			})
		})
		for _, job := range []string{"s", "r"} {
			status, _ := state.VolumeStatuses.Get(n.state.View(), core.VolumeStatusID("n1", "web", job))
			if status.State != core.VolumeFailed || !strings.Contains(status.Failure, "web-old still writes to") {
				t.Errorf("job %s: %+v", job, status)
			}
		}
	})
}
