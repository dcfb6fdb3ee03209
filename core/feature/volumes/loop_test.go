package volumes_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// cluster is a state with the service db, whose instance uses a volume, and the loop over it. The test is planner, task
// runner and node.
type cluster struct {
	t      *testing.T
	state  *state.State
	resign func() // ends the term of the leader
}

func newCluster(t *testing.T, tasks ...core.TaskSpec) *cluster {
	t.Helper()
	c := &cluster{t: t, state: state.New(coretest.NewStore())}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = c.state.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := c.state.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	c.put(func(tx *state.Tx) {
		spec := core.Spec{
			Single: true, Volumes: []core.VolumeSpec{{Name: "data", Path: "data", Snapshot: true, KeepSnapshots: 1}},
			Tasks: tasks,
		}
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1"})
		state.Revisions.Put(tx, "db/1", core.Revision{Format: 1, Service: "db", Number: 1, Spec: spec})
		state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db", Revision: 1, Active: 1, Revisions: 1, Rollouts: 1})
		state.Rollouts.Put(tx, "db/1", core.Rollout{Format: 1, Service: "db", Number: 1, To: 1, Phase: core.RolloutSucceeded})
		state.Instances.Put(tx, "db-a", core.Instance{
			Format: 1, ID: "db-a", Service: "db", Revision: 1, Node: "n1", Desired: core.DesiredRun, Created: time.Now(),
		})
		c.phase(tx, core.InstanceRunning)
	})
	c.lead()
	return c
}

// lead runs the loop as a new leader.
func (c *cluster) lead() {
	if c.resign != nil {
		c.resign()
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var group sync.WaitGroup
	group.Go(func() { looptest.Run(ctx, c.t, c.state, new(volumes.Feature).Loops()...) })
	c.resign = func() { cancel(); group.Wait() }
	c.t.Cleanup(c.resign)
}

func (c *cluster) phase(tx *state.Tx, phase core.InstancePhase) {
	state.InstanceStatuses.Put(tx, "db-a", core.InstanceStatus{
		Format: 1, ID: "db-a", Service: "db", Node: "n1", Phase: phase,
	})
}

// put writes, and returns when the loop has nothing left to do.
func (c *cluster) put(fn func(tx *state.Tx)) {
	c.t.Helper()
	if _, err := c.state.Update(c.t.Context(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
	<-time.After(time.Second) // in a bubble
	synctest.Wait()
}

func (c *cluster) save(name, rollout string, live bool) {
	c.t.Helper()
	c.put(func(tx *state.Tx) {
		s := core.VolumeSnapshot{
			Format: 1, Service: "db", Name: name, Node: "n1", Revision: 1, Rollout: rollout, Live: live,
			State: core.VolumeWaiting, Created: time.Now(),
			Volumes: []core.VolumeCopy{{Name: "data", Number: 1}},
		}
		state.VolumeSnapshots.Put(tx, s.ID(), s)
	})
}

// says writes the node's report of a job.
func (c *cluster) says(job string, done core.VolumeState, failure string) {
	c.t.Helper()
	c.put(func(tx *state.Tx) {
		status := core.VolumeStatus{
			Format: 1, Node: "n1", Service: "db", Job: job, State: done, Failure: failure,
			Volumes: []core.VolumeCopy{{Name: "data", Number: 1, Bytes: 7}},
		}
		state.VolumeStatuses.Put(tx, core.VolumeStatusID("n1", "db", job), status)
	})
}

// ends ends the run s1 of the task freeze.
func (c *cluster) ends(how core.TaskRunState) {
	c.t.Helper()
	c.put(func(tx *state.Tx) {
		r, err := state.TaskRuns.Find(tx, core.TaskRunID("db", "freeze", "s1"))
		if err != nil {
			c.t.Error(err)
			return
		}
		r.State = how
		state.TaskRuns.Put(tx, r.ID(), r)
	})
}

// is compares the states of all snapshots, the restore, and the runs of tasks.
func (c *cluster) is(want string) {
	c.t.Helper()
	var out []string
	for _, s := range state.VolumeSnapshots.All(c.state.View()) {
		out = append(out, fmt.Sprintf("%s:%s", s.Name, s.State))
	}
	for _, r := range state.VolumeRestores.All(c.state.View()) {
		out = append(out, fmt.Sprintf("%s:%s", r.Name, r.State))
	}
	for _, r := range state.TaskRuns.All(c.state.View()) {
		out = append(out, fmt.Sprintf("%s/%s:%s", r.Task, r.Run, r.State))
	}
	slices.Sort(out)
	if got := strings.Join(out, " "); got != want {
		c.t.Errorf("there is %q, want %q", got, want)
	}
}

// For a snapshot by hand, the instance is replaced, and the data is copied when the old instance is gone. A restore
// first copies the data that it replaces.
func TestDataIsCopiedAtRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.save("s1", "", false)
		c.is("s1:waiting")
		c.says("s1", core.VolumeReady, "")
		c.is("s1:ready")
		if inst, _ := state.Instances.Get(c.state.View(), "db-a"); !strings.Contains(inst.Reason, "snapshot db/s1") {
			t.Errorf("the instance is not replaced: %+v", inst)
		}
		c.put(func(tx *state.Tx) { c.phase(tx, core.InstanceFailed) }) // something may be left of it
		c.is("s1:ready")
		c.put(func(tx *state.Tx) { c.phase(tx, core.InstanceGone) })
		c.is("s1:saving")
		c.says("s1", core.VolumeSaved, "")
		c.is("s1:saved")

		c.save("s2", "", false)
		c.put(func(tx *state.Tx) {
			state.VolumeRestores.Put(tx, "db", core.VolumeRestore{
				Format: 1, Service: "db", Name: "x", Node: "n1", Snapshot: "s1", Saved: "s2", Volumes: []string{"data"},
				State: core.VolumeWaiting,
			})
		})
		c.says("x", core.VolumeReady, "")
		c.is("s1:saved s2:waiting x:ready")
		c.says("s2", core.VolumeReady, "")
		c.is("s1:saved s2:saving x:ready")
		c.says("s2", core.VolumeSaved, "")
		c.is("s1:saved s2:saved x:restoring")
		c.put(func(tx *state.Tx) {
			svc, _ := state.Services.Get(tx, "db")
			svc.Backoff = &core.Backoff{Revision: 1, Failures: 9, Until: time.Now().Add(time.Hour)}
			state.Services.Put(tx, "db", svc)
		})
		c.says("x", core.VolumeRestored, "")
		c.is("s1:saved s2:saved x:restored")
		if svc, _ := state.Services.Get(c.state.View(), "db"); svc.Backoff != nil {
			t.Errorf("with the restored data, the service still waits: %+v", svc.Backoff)
		}
	})
}

// Of the snapshots that rollouts take the newest stay, and those that have failed go with the next one.
func TestOldSnapshotsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.put(func(tx *state.Tx) {
			c.phase(tx, core.InstanceGone)
			state.Rollouts.Put(tx, "db/2", core.Rollout{
				Format: 1, Service: "db", Number: 2, From: 1, To: 2, Phase: core.RolloutVerifying,
			})
		})
		for _, name := range []string{"r1", "r2", "r3"} {
			c.save(name, "db/2", false)
			if name == "r2" {
				c.says(name, core.VolumeFailed, "no room")
				c.is("r1:saved r2:failed")
				continue
			}
			c.says(name, core.VolumeReady, "")
			c.says(name, core.VolumeSaved, "")
		}
		c.is("r1:removing r2:removing r3:saved")
		c.says("r1", core.VolumeRemoving, "")
		c.says("r2", core.VolumeRemoving, "")
		c.is("r3:saved")
	})
}

// After a task has stopped the service, another one continues it, whatever the result of the snapshot is.
func TestTasksAroundASnapshot(t *testing.T) {
	tasks := []core.TaskSpec{{Name: "freeze", When: core.TaskBeforeSnapshot}, {Name: "thaw", When: core.TaskAfterSnapshot}}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, tasks...)
		c.save("s1", "", true)
		c.says("s1", core.VolumeReady, "")
		c.is("freeze/s1:waiting s1:ready")
		c.ends(core.TaskSucceeded)
		c.is("freeze/s1:succeeded s1:saving")
		c.says("s1", core.VolumeSaved, "")
		c.is("freeze/s1:succeeded s1:saved thaw/s1:waiting")
		if inst, _ := state.Instances.Get(c.state.View(), "db-a"); inst.Reason != "" {
			t.Errorf("the instance is replaced: %s", inst.Reason)
		}
	})
	for name, story := range map[string]func(*cluster){
		"the task fails": func(c *cluster) { c.ends(core.TaskFailed) },
		"no room": func(c *cluster) {
			c.ends(core.TaskSucceeded)
			c.says("s1", core.VolumeFailed, "no room")
		},
		"the instance dies": func(c *cluster) {
			c.ends(core.TaskSucceeded)
			c.put(func(tx *state.Tx) { c.phase(tx, core.InstanceFailed) })
			c.says("s1", core.VolumeSaved, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, tasks...)
				c.save("s1", "", true)
				c.says("s1", core.VolumeReady, "")
				story(c)
				if s, _ := state.VolumeSnapshots.Get(c.state.View(), "db/s1"); s.State != core.VolumeFailed || s.Failure == "" {
					t.Errorf("the snapshot is %+v", s)
				}
				if _, there := state.TaskRuns.Get(c.state.View(), "db/thaw/s1"); !there {
					t.Error("no task continues the service")
				}
			})
		})
	}
}
