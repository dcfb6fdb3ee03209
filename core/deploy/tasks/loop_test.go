package tasks_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/tasks"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

var by = core.Meta{Principal: "local:ann", Verb: "test", Reason: "test"}

// cluster is a state with the service jobs, whose active revision has tasks, and the loop over it. The test is the
// agent.
type cluster struct {
	t     *testing.T
	state *state.State
	ops   *tasks.Commands
	stop  func() // the loop, as when the leader dies
}

func newCluster(t *testing.T, declared ...core.TaskSpec) *cluster {
	t.Helper()
	store := coretest.NewStore()
	c := &cluster{t: t, state: state.New(store)}
	c.ops = &tasks.Commands{State: c.state, Engine: deploy.New(deploytest.Config(c.state)), Now: time.Now}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = c.state.Run(ctx) })
	if err := c.state.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	for i := range declared {
		if declared[i].Timeout == 0 {
			declared[i].Timeout = core.Duration(10 * time.Minute)
		}
	}
	c.put(func(tx *state.Tx) {
		state.Nodes.Put(tx, "n1", core.Node{
			Format: 1, Name: "n1",
			Targets: []core.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true}},
		})
		spec := core.Spec{Compute: core.Compute{Driver: "process"}, Tasks: declared}
		state.Revisions.Put(tx, "jobs/1", core.Revision{Format: 1, Service: "jobs", Number: 1, Spec: spec})
		state.Services.Put(tx, "jobs", core.Service{Format: 1, Name: "jobs", Revision: 1, Active: 1, Revisions: 1})
	})
	c.lead()
	t.Cleanup(func() { c.stop(); cancel(); group.Wait() })
	return c
}

// lead begins the loop, as a new leader does.
func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() { defer close(done); looptest.Run(ctx, c.t, c.state, tasks.Loop()) }()
	c.stop = func() { cancel(); <-done }
}

func (c *cluster) put(fn func(tx *state.Tx)) {
	c.t.Helper()
	if _, err := c.state.Update(c.t.Context(), by, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) wait(d time.Duration) {
	<-time.After(d) // in a bubble
	synctest.Wait()
}

// runs are the states of a task's runs, by name, oldest first.
func (c *cluster) runs(task string) string {
	c.wait(time.Millisecond)
	var out []string
	for _, run := range state.TaskRuns.By(c.state.View(), state.ByService, "jobs") {
		if run.Task == task {
			out = append(out, fmt.Sprintf("%s:%s", run.Run, run.State))
		}
	}
	return strings.Join(out, " ")
}

func (c *cluster) run(task string) core.TaskRun {
	c.t.Helper()
	run, err := c.ops.RunTask(c.t.Context(), by, "jobs", task)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.again(run)
}

// again reads a run again.
func (c *cluster) again(run core.TaskRun) core.TaskRun {
	c.wait(time.Millisecond)
	now, _ := state.TaskRuns.Get(c.state.View(), run.ID())
	return now
}

// reports writes the agent's status for the instance of a run.
func (c *cluster) reports(run core.TaskRun, edit func(*core.InstanceStatus)) core.TaskRun {
	c.t.Helper()
	run = c.again(run)
	a := run.Attempt()
	if a == nil {
		c.t.Fatalf("it has not begun: %+v", run)
	}
	c.put(func(tx *state.Tx) {
		s, _ := state.InstanceStatuses.Get(tx, a.Instance)
		s.Format, s.ID, s.Service, s.Node, s.Run, s.Updated = 1, a.Instance, "jobs", "n1", run.ID(), time.Now().UTC()
		edit(&s)
		state.InstanceStatuses.Put(tx, a.Instance, s)
	})
	return c.again(run)
}

func (c *cluster) exits(run core.TaskRun, code int) core.TaskRun {
	c.t.Helper()
	return c.reports(run, func(s *core.InstanceStatus) {
		s.Phase, s.Exit = core.InstanceFailed, &core.Exit{Code: code}
		s.Failure = &core.Failure{Message: fmt.Sprintf("exited with status %d", code), Logs: []string{"bye"}}
	})
}

func begun(s *core.InstanceStatus) { s.Phase = core.InstanceRunning }
func gone(s *core.InstanceStatus)  { s.Phase = core.InstanceGone }

func (c *cluster) desired(run core.TaskRun) core.Desired {
	inst, ok := state.Instances.Get(c.state.View(), run.Attempt().Instance)
	if !ok {
		return "forgotten"
	}
	return inst.Desired
}

func TestRunOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "migrate", Command: []string{"./migrate"}})
		run := c.run("migrate")
		if a := run.Attempt(); run.State != core.TaskRunning || a == nil || a.Node != "n1" ||
			!core.IsTaskInstance("jobs", a.Instance) {
			t.Fatalf("run: %+v", run)
		}
		if _, err := c.ops.RunTask(t.Context(), by, "jobs", "migrate"); core.CodeOf(err) != core.CodeConflict {
			t.Errorf("a second one beside it: %v", err)
		}
		for range state.Instances.By(c.state.View(), state.ByService, "jobs") {
			t.Error("the task counts as an instance of its service")
		}
		run = c.reports(run, begun)
		c.stop() // the leader stops, and the next one finds the run unchanged
		c.lead()
		run = c.exits(run, 0)
		if run.State != core.TaskSucceeded || len(run.Attempts) != 1 || *run.Result().Code != 0 ||
			run.Result().Logs[0] != "bye" {
			t.Errorf("ended: %+v", run)
		}
		if c.desired(run) != core.DesiredDrain {
			t.Errorf("its output is not kept: %s", c.desired(run))
		}
		if known, _ := state.Tasks.Get(c.state.View(), "jobs/migrate"); known.Succeeded != 1 || known.LastSuccess.IsZero() {
			t.Errorf("known of it: %+v", known)
		}
		for range 22 {
			next := c.exits(c.run("migrate"), 1)
			if next.State != core.TaskFailed {
				t.Fatalf("exit 1: %+v", next)
			}
			c.wait(time.Second)
			for id, inst := range state.Instances.All(c.state.View()) {
				if inst.Desired == core.DesiredDestroy {
					c.put(func(tx *state.Tx) {
						s, _ := state.InstanceStatuses.Get(tx, id)
						s.Phase = core.InstanceGone
						state.InstanceStatuses.Put(tx, id, s)
					})
				}
			}
		}
		c.wait(time.Minute)
		if n := len(strings.Fields(c.runs("migrate"))); n != 20 {
			t.Errorf("%d runs are kept", n)
		}
		left := 0
		for range state.Instances.All(c.state.View()) {
			left++
		}
		if left != 3 {
			t.Errorf("the instances of %d runs are kept", left)
		}
	})
}

// A run with an unknown result counts as interrupted, and is repeated only if retries allows that. The next attempt
// starts when the previous instance is gone.
func TestInterruptedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "once", Command: []string{"x"}}, core.TaskSpec{
			Name: "often", Command: []string{"x"}, Retries: 1,
		})
		lost := func(s *core.InstanceStatus) {
			s.Phase, s.Failure = core.InstanceLost, &core.Failure{Message: "the driver no longer knows the instance"}
		}
		once := c.reports(c.run("once"), lost)
		c.wait(time.Hour)
		once = c.again(once)
		if once.State != core.TaskInterrupted || len(once.Attempts) != 1 ||
			!strings.Contains(once.Result().Message, "it is unknown whether") {
			t.Errorf("without retries: %+v", once)
		}
		often := c.reports(c.run("often"), lost)
		c.wait(time.Hour)
		often = c.again(often)
		if len(often.Attempts) != 1 || c.desired(often) != core.DesiredDestroy {
			t.Fatalf("something may be left of the first attempt, and there is: %+v", often)
		}
		often = c.reports(often, gone)
		c.wait(2 * time.Second)
		often = c.again(often)
		if len(often.Attempts) != 2 || often.State != core.TaskRunning {
			t.Fatalf("with retries: %+v", often)
		}
		often = c.exits(often, 0)
		if often.State != core.TaskSucceeded {
			t.Errorf("the second attempt: %+v", often)
		}
	})
}

func TestRunThatTakesTooLongOrIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "slow", Command: []string{"x"}})
		slow := c.reports(c.run("slow"), begun)
		c.wait(9 * time.Minute)
		if c.desired(slow) != core.DesiredRun {
			t.Fatal("it is ended before its time")
		}
		c.wait(2 * time.Minute)
		if c.desired(slow) != core.DesiredDestroy || c.again(slow).State != core.TaskRunning {
			t.Fatalf("after its time: %+v", c.again(slow))
		}
		slow = c.reports(slow, gone)
		if slow.State != core.TaskFailed || slow.Result().Message != "did not end within 10m0s" {
			t.Errorf("%+v", slow)
		}

		unwanted := c.reports(c.run("slow"), begun)
		if _, err := c.ops.CancelTask(t.Context(), by, "jobs", "slow", ""); err != nil {
			t.Fatal(err)
		}
		c.wait(time.Second)
		if c.desired(unwanted) != core.DesiredDestroy {
			t.Fatal("it goes on")
		}
		unwanted = c.reports(unwanted, gone)
		if unwanted.State != core.TaskCancelled {
			t.Errorf("%+v", unwanted)
		}

		// The node fails during the run. After its timeout the run ends, and is not started on another node.
		away := c.reports(c.run("slow"), begun)
		c.put(func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n1", core.NodeStatus{Format: 1, Node: "n1", State: core.NodeDown, Since: time.Now()})
		})
		c.wait(5 * time.Minute)
		if c.again(away).State != core.TaskRunning {
			t.Fatalf("too early: %+v", c.again(away))
		}
		c.wait(10 * time.Minute)
		away = c.again(away)
		if away.State != core.TaskInterrupted || !strings.Contains(away.Result().Message, "node n1 is down") {
			t.Errorf("%+v", away)
		}
	})
}

// The bubble's clock begins at midnight UTC, on 1 January 2000.
func TestSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nightly := core.TaskSpec{Name: "nightly", Schedule: "0 3 * * *", Zone: "UTC", Overlap: core.OverlapSkip}
		hourly := func(name string, overlap core.TaskOverlap) core.TaskSpec {
			return core.TaskSpec{
				Name: name, Schedule: "0 * * * *", Zone: "UTC", Overlap: overlap, Timeout: core.Duration(100 * time.Hour),
			}
		}
		c := newCluster(t, nightly, hourly("skip", core.OverlapSkip), hourly("wait", core.OverlapWait),
			hourly("replace", core.OverlapReplace))
		c.wait(3*time.Hour + time.Minute)
		if got := c.runs("nightly"); got != "20000101t0300z:running" {
			t.Errorf("nightly: %s", got)
		}
		if got := c.runs("skip"); got != "20000101t0100z:running" {
			t.Errorf("skip: %s", got)
		}
		if known, _ := state.Tasks.Get(c.state.View(), "jobs/skip"); known.Missed != 2 ||
			!strings.Contains(known.WhyMissed, "had not ended") {
			t.Errorf("the skipped runs are not reported: %+v", known)
		}
		if got := c.runs("wait"); got != "20000101t0100z:running 20000101t0200z:waiting" {
			t.Errorf("wait: %s", got)
		}
		first, _ := state.TaskRuns.Get(c.state.View(), "jobs/replace/20000101t0100z")
		if first.Cancel == "" || c.desired(first) != core.DesiredDestroy {
			t.Errorf("replace: %+v", first)
		}
		c.reports(first, gone)
		if got := c.runs("replace"); got != "20000101t0100z:cancelled 20000101t0200z:cancelled 20000101t0300z:running" {
			t.Errorf("replace: %s", got)
		}
		first, _ = state.TaskRuns.Get(c.state.View(), "jobs/wait/20000101t0100z")
		c.exits(first, 0)
		if got := c.runs("wait"); got != "20000101t0100z:succeeded 20000101t0200z:running" {
			t.Errorf("wait: %s", got)
		}
	})
}

func TestScheduleWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "nightly", Schedule: "0 3 * * *", Zone: "UTC", Overlap: core.OverlapSkip})
		c.wait(time.Hour)
		c.stop()
		c.wait(2*time.Hour + 30*time.Minute)
		c.lead()
		if got := c.runs("nightly"); got != "20000101t0300z:running" {
			t.Errorf("half an hour late: %q", got)
		}
		c.stop()
		c.lead()
		if got := c.runs("nightly"); got != "20000101t0300z:running" {
			t.Errorf("after another leader: %q", got)
		}
		first, _ := state.TaskRuns.Get(c.state.View(), "jobs/nightly/20000101t0300z")
		c.exits(first, 0)
		c.stop()
		c.wait(3*24*time.Hour + 8*time.Hour)
		c.lead()
		if got := c.runs("nightly"); got != "20000101t0300z:succeeded" {
			t.Errorf("at noon: %q", got)
		}
		known, _ := state.Tasks.Get(c.state.View(), "jobs/nightly")
		if known.Missed != 3 || known.LastMissed.Day() != 4 || known.WhyMissed == "" {
			t.Errorf("missed: %+v", known)
		}
		c.wait(16 * time.Hour)
		if got := c.runs("nightly"); got != "20000101t0300z:succeeded 20000105t0300z:running" {
			t.Errorf("the next night: %q", got)
		}
	})
}

// After a restore, the runs since the snapshot are unknown.
func TestScheduleAfterARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "nightly", Schedule: "0 3 * * *", Zone: "UTC", Overlap: core.OverlapSkip})
		c.wait(2 * time.Hour)
		c.stop()
		c.wait(70 * time.Minute)
		c.put(func(tx *state.Tx) { state.Lineages.Put(tx, "jobs/c/2", core.Lineage{Format: 1, Origin: "jobs/c/2"}) })
		c.lead()
		if got := c.runs("nightly"); got != "" {
			t.Errorf("it may have run before the restore, and runs again: %s", got)
		}
		if known, _ := state.Tasks.Get(c.state.View(), "jobs/nightly"); known.Missed != 1 ||
			!strings.Contains(known.WhyMissed, "restored") {
			t.Errorf("missed: %+v", known)
		}
	})
}

func TestDeletedServiceTakesItsRunsAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "slow", Command: []string{"x"}})
		done := c.exits(c.run("slow"), 0)
		slow := c.reports(c.run("slow"), begun)
		c.put(func(tx *state.Tx) {
			svc, _ := state.Services.Get(tx, "jobs")
			svc.Deleting = true
			state.Services.Put(tx, "jobs", svc)
		})
		c.wait(time.Second)
		if c.desired(slow) != core.DesiredDestroy || c.desired(done) != core.DesiredDestroy {
			t.Fatalf("instances are left: %s, %s", c.desired(slow), c.desired(done))
		}
		c.reports(slow, gone)
		c.reports(done, gone)
		c.wait(time.Second)
		if got := c.runs("slow"); got != "" {
			t.Errorf("runs are left: %s", got)
		}
	})
}
