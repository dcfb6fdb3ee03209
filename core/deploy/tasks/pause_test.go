package tasks_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func (c *cluster) changed(task core.Task, err error) core.Task {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	return task
}

// A paused task starts no runs and writes nothing (I14), also with another leader. Afterwards it runs at its next time.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "hourly", Schedule: "0 * * * *", Zone: "UTC", Overlap: core.OverlapSkip})
		c.wait(time.Minute)
		if paused := c.changed(c.ops.PauseTask(t.Context(), by, "jobs", "hourly")).Paused; paused == nil ||
			paused.By != by.Principal {
			t.Fatalf("the pause is %+v", paused)
		}
		seq := c.state.View().Seq()
		c.wait(2 * time.Hour)
		c.stop()
		c.lead()
		c.changed(c.ops.PauseTask(t.Context(), by, "jobs", "hourly"))
		c.wait(70 * time.Minute)
		if got := c.runs("hourly"); got != "" || c.state.View().Seq() != seq {
			t.Errorf("during the pause: runs %q, %d records", got, c.state.View().Seq()-seq)
		}
		c.changed(c.ops.ResumeTask(t.Context(), by, "jobs", "hourly"))
		if got := c.runs("hourly"); got != "" {
			t.Errorf("a run of the pause is made up: %s", got)
		}
		c.wait(50 * time.Minute)
		task, _ := state.Tasks.Get(c.state.View(), "jobs/hourly")
		if got := c.runs("hourly"); got != "20000101t0400z:running" || task.Missed != 0 {
			t.Errorf("after the pause: runs %q, %d missed", got, task.Missed)
		}
	})
}

// A run that has begun continues. The one that waits for it does not start.
func TestPauseCancelsAWaitingRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{
			Name: "hourly", Schedule: "0 * * * *", Zone: "UTC", Overlap: core.OverlapWait,
			Timeout: core.Duration(100 * time.Hour),
		})
		c.wait(2*time.Hour + time.Minute)
		c.changed(c.ops.PauseTask(t.Context(), by, "jobs", "hourly"))
		if got := c.runs("hourly"); got != "20000101t0100z:running 20000101t0200z:cancelled" {
			t.Errorf("runs: %s", got)
		}
	})
}

func TestPauseIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.TaskSpec{Name: "migrate", When: core.TaskBeforeStart},
			core.TaskSpec{Name: "nightly", Schedule: "@daily", Zone: "UTC"})
		c.put(func(tx *state.Tx) {
			state.Clusters.Put(tx, core.ClusterObject, core.Cluster{Format: core.Format, Level: core.LevelGuards - 1})
		})
		for task, want := range map[string]core.Code{
			"migrate": core.CodeInvalid, "other": core.CodeNotFound, "nightly": core.CodeUnsupported,
		} {
			if _, err := c.ops.PauseTask(t.Context(), by, "jobs", task); core.CodeOf(err) != want {
				t.Errorf("%s: %v, want %s", task, err, want)
			}
		}
	})
}
