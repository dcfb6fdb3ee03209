package rollouts

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/simulate"
	"github.com/instarhq/instar/e2e/soak"
)

// TestHistoriesOfTheRandomOperator replays what `make simulate` has found. A seed would mean other commands after each
// new operation.
func TestHistoriesOfTheRandomOperator(t *testing.T) {
	t.Parallel()
	replayHistories(t, harness.Built.Bin, "simulate/testdata/*.txtar")
}

func TestI13EventsAndCountsOfTheRandomOperator(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	replayHistories(t, harness.Built.Bin, "simulate/testdata/facts/*.txtar")
}

func TestBadDaysOfTheRandomOperator(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")

	bin := harness.Built.Bin
	if clock.Supported() {
		bin = filepath.Join(t.TempDir(), "bin")
		harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))
	}
	replayHistories(t, bin, "simulate/testdata/bad-days/*.txtar")
}

func replayHistories(t *testing.T, bin, pattern string) {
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
			config := simulate.Config{Bin: bin, Witness: witness, CommandLimit: harness.Patience, Out: t.Output()}
			outcome, err := simulate.Play(t.Context(), config, history)

			mustFail := func(s simulate.Step) bool { return s.MustFail }
			want := slices.DeleteFunc(history.Steps, mustFail)
			isAsMarked := len(outcome.Succeeded) == len(want) && !slices.ContainsFunc(outcome.Succeeded, mustFail)
			if err != nil || !isAsMarked {
				t.Errorf("these steps have succeeded: %q, want %q: %v\n%s", outcome.Succeeded, want, err, outcome.Logs)
			}
		})
	}
}
