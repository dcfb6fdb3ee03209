package output

import (
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func TestCommandStartsOnceAndOnItsNode(t *testing.T) {
	s := &Source{State: state.New(coretest.NewStore())}
	var group sync.WaitGroup
	group.Go(func() { _ = s.State.Run(t.Context()) })
	t.Cleanup(group.Wait)
	if err := s.State.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	run := core.TaskRun{
		Format: core.Format, Service: "db", Task: core.ExecTask, Run: "a", State: core.TaskWaiting,
		Exec: &core.Exec{Instance: "db-1"}, Attempts: []core.TaskAttempt{{Node: "n1"}},
	}
	_, err := s.State.Update(t.Context(), core.VerbSessionExec.By("test", ""), func(tx *state.Tx) error {
		state.Instances.Put(tx, "db-1", core.Instance{Format: core.Format, ID: "db-1", Service: "db", Node: "n2"})
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		name, from string
		at         int64
		result     *core.TaskResult
		isAccepted bool
	}{
		{"another node", "n1", 1, nil, false},
		{"the start", "n2", 1, nil, true},
		{"its repetition", "n2", 1, nil, true},
		{"a second start", "n2", 2, nil, false},
		{"a return to waiting", "n2", 3, &core.TaskResult{State: core.TaskWaiting}, false},
		{"the result", "n2", 4, &core.TaskResult{State: core.TaskFailed}, true},
		{"a start after the end", "n2", 5, nil, false},
	} {
		report := execReport{Run: run.ID(), At: time.Unix(step.at, 0), Result: step.result}
		if err := s.storeExecReport(t.Context(), step.from, report); (err == nil) != step.isAccepted {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}
