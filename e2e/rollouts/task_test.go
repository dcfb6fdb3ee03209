package rollouts

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// jobs is a service with a migration. The migration leaves marks in a folder, so the test does not depend on the
// reports of instar.
type jobs struct {
	*harness.Cluster
	marks string
}

func newJobs(t *testing.T) *jobs {
	t.Helper()
	j := &jobs{Cluster: harness.NewCluster(t)}
	j.marks = filepath.Join(j.Dir, "marks")
	harness.FailOn(t, os.Mkdir(j.marks, 0o700))
	if err := os.Chmod(j.marks, 0o777); err != nil { //nolint:gosec // each run has its own user
		t.Fatal(err)
	}
	return j
}

func (j *jobs) apply(version string, variables ...string) []string {
	args := []string{"apply", "-yes", "testdata/tasks.hcl", "-var", "marks=" + j.marks, "-var", "version=" + version}
	for _, v := range variables {
		args = append(args, "-var", v)
	}
	return args
}

// has checks the number of marks of a kind.
func (j *jobs) has(kind, version string, want int) {
	j.Helper()
	found, err := filepath.Glob(filepath.Join(j.marks, kind+"-"+version+".*"))
	harness.FailOn(j.T, err)
	if len(found) != want {
		j.Errorf("the migration of version %s has %s %d times, want %d", version, kind, len(found), want)
	}
}

func (j *jobs) newest() core.Rollout {
	j.Helper()
	view, err := j.Node.API.Service(j.Context(), "jobs", 0)
	if err != nil || view.Rollout == nil {
		j.Fatalf("the service has no rollout: %v", err)
	}
	return view.Rollout.Rollout
}

// runIs matches the event of a task run for which is returns true.
func runIs(is func(*core.TaskRun) bool) func(core.Event) bool {
	return func(e core.Event) bool {
		var r core.TaskRun
		return e.Kind == core.KindTaskRun && !e.Delete && json.Unmarshal(e.Object, &r) == nil && is(&r)
	}
}

// TestI4TaskRunsOnce kills the daemon at every phase of a migration. The migration always runs once and to its end, and
// the rollout continues.
func TestI4TaskRunsOnce(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	j := newJobs(t)
	for i, moment := range soak.Few([]harness.Moment{
		{What: "a run wanted", At: runIs(func(r *core.TaskRun) bool { return r.State == core.TaskWaiting })},
		{What: "a run begun", At: runIs(func(r *core.TaskRun) bool {
			return len(r.Attempts) == 1 && r.Attempts[0].Running.IsZero()
		})},
		{What: "a run under way", At: runIs(func(r *core.TaskRun) bool {
			return len(r.Attempts) == 1 && !r.Attempts[0].Running.IsZero() && !r.State.Over()
		})},
		{What: "a run ended", At: runIs(func(r *core.TaskRun) bool { return r.State.Over() })},
	}, 2) {
		version := fmt.Sprint(i + 1)
		j.Crash(moment.What, moment.At, j.apply(version)...)
		j.Await("the rollout ends", func() bool { return j.newest().Phase.Over() })
		if r := j.newest(); r.Phase != core.RolloutSucceeded {
			t.Errorf("killed at %s: rollout %s is %s: %+v", moment.What, r.ID(), r.Phase, r.Failure)
		}
		j.has("begun", version, 1)
		j.has("ended", version, 1)
	}
	if out := j.Must("task", "run", "jobs", "migrate"); !strings.Contains(out, "/ended-") {
		t.Errorf("a run by hand shows no output:\n%s", out)
	}

	// If a migration fails, the new revision gets no traffic, and the error has the reason.
	code, out := j.Instar(j.apply("bad", "ends=echo no such table; exit 3")...)
	if code != 1 || !strings.Contains(out, "task migrate of revision") ||
		!strings.Contains(out, "exited with status 3") || !strings.Contains(out, "no such table") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	j.has("ended", "bad", 1)
	j.has("undone", "bad", 0) // no traffic has switched yet
	if r := j.newest(); r.Phase != core.RolloutFailed || r.LeadsTo() != r.From {
		t.Errorf("rollout %s is %s", r.ID(), r.Phase)
	}
}

// TestI4TaskOutlivesItsDriver kills the driver during a migration. The next driver process finds the migration and its
// result.
func TestI4TaskOutlivesItsDriver(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	j := newJobs(t)
	applied := j.Start(j.apply("1")...)
	j.Await("the migration has begun", func() bool {
		begun, err := filepath.Glob(filepath.Join(j.marks, "begun-1.*"))
		return err == nil && len(begun) > 0
	})
	killed := 0
	for _, pid := range childrenOf(t, j.Node.Pid(), "instar-compute-process") {
		harness.FailOn(t, syscall.Kill(pid, syscall.SIGKILL))
		killed++
	}
	if killed == 0 {
		t.Fatal("no driver was found")
	}
	<-applied
	j.Await("the rollout ends", func() bool { return j.newest().Phase.Over() })
	j.has("begun", "1", 1)
	j.has("ended", "1", 1)
	// Before Linux 6.15, the exit status of a process is lost if its parent was killed.
	if r := j.newest(); r.Phase != core.RolloutSucceeded && !strings.Contains(r.Failure.Message, "known") {
		t.Errorf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Failure)
	}
}

// childrenOf returns the child processes of a process that run a program.
func childrenOf(t *testing.T, parent int, program string) (pids []int) {
	t.Helper()
	found, err := filepath.Glob("/proc/[0-9]*/stat")
	harness.FailOn(t, err)
	for _, path := range found {
		data, err := os.ReadFile(path)
		if err != nil {
			continue // it has exited
		}
		_, after, _ := strings.Cut(string(data), ") ")
		fields := strings.Fields(after) // state, parent
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		exe, _ := os.Readlink(filepath.Join("/proc", strconv.Itoa(pid), "exe"))
		if len(fields) > 1 && fields[1] == strconv.Itoa(parent) && strings.HasPrefix(filepath.Base(exe), program) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// TestI4TaskOutlivesTheLeader kills the leader of three nodes at every phase of a migration. The migration runs once.
func TestI4TaskOutlivesTheLeader(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.NewTrio(t)
	marks := filepath.Join(tr.Dir, "marks")
	if err := errors.Join(os.Mkdir(marks, 0o700), os.Chmod(marks, 0o777)); err != nil { // each run has its own user
		t.Fatal(err)
	}
	for i, state := range []core.TaskRunState{core.TaskWaiting, core.TaskRunning, core.TaskSucceeded} {
		version := strconv.Itoa(i + 1)
		leader, err := tr.Leader(tr.Ctx)
		harness.FailOn(t, err)
		through := (leader + 1) % 3
		tr.Must(t, through, "apply", "-yes", "-detach", "testdata/tasks.hcl", "-var", "marks="+marks,
			"-var", "version="+version)
		tr.Await(t, "a run is "+string(state), func() bool {
			run, err := tr.Nodes[through].API.TaskRun(tr.Ctx, "jobs", "migrate", "r"+version)
			return err == nil && (run.State == state || run.State.Over())
		})
		harness.FailOn(t, tr.Nodes[leader].Kill())
		tr.Await(t, "another leader ends the rollout", func() bool {
			view, err := tr.Nodes[through].API.Rollout(tr.Ctx, "jobs/"+version)
			return err == nil && view.Rollout.Phase.Over()
		})
		for _, kind := range []string{"begun", "ended"} {
			found, err := filepath.Glob(filepath.Join(marks, kind+"-"+version+".*"))
			if err != nil || len(found) != 1 {
				t.Errorf("leader killed when a run was %s: the migration has %s %d times, %v", state, kind, len(found), err)
			}
		}
		harness.FailOn(t, tr.Nodes[leader].Start(tr.Ctx))
		harness.FailOn(t, tr.AwaitReady(tr.Ctx))
	}
}
