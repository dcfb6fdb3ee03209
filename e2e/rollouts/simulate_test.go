package rollouts

import (
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/harness"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/simulate"
	"github.com/instarhq/instar/e2e/soak"
)

// TestHistoriesOfTheRandomOperator replays what `make simulate` has found. A seed would mean other commands after each
// new operation.
func TestHistoriesOfTheRandomOperator(t *testing.T) {
	t.Parallel()
	replayHistories(t, "simulate/testdata/*.txtar")
}

func TestBadDaysOfTheRandomOperator(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	replayHistories(t, "simulate/testdata/bad-days/*.txtar")
}

// failingSteps has, by history, the number of its commands that must fail.
var failingSteps = map[string]int{
	"volume-newer-than-backups.txtar": 1, // the backup beside the lost node is incomplete
}

func replayHistories(t *testing.T, pattern string) {
	need.Root(t)
	witness := t.TempDir()
	harness.FailOn(t,
		node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/simulate/witness", witness+"/witness"))
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatal("no histories: ", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			history, err := simulate.Load(file)
			harness.FailOn(t, err)
			config := simulate.Config{Bin: harness.Built.Bin, Witness: witness, CommandLimit: harness.Patience, Out: t.Output()}
			outcome, err := simulate.Play(t.Context(), config, history)
			if err != nil || len(outcome.Succeeded) != len(history.Steps)-failingSteps[filepath.Base(file)] {
				t.Errorf("%d steps have succeeded: %v\n%s", len(outcome.Succeeded), err, outcome.Logs)
			}
		})
	}
}
