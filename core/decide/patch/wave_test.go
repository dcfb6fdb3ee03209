package patch_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
)

func TestPrimaryIsPatchedLast(t *testing.T) {
	t.Parallel()
	p := core.Patch{State: core.PatchRunning, AtOnce: 8}
	for _, service := range []string{"db-1", "db-2", "db-3"} {
		p.Steps = append(p.Steps, core.PatchStep{Service: service, State: core.StepReady})
	}
	look := func(s *core.PatchStep) patch.Situation {
		return patch.Situation{After: map[string][]string{"db-1": {"db-2", "db-3"}}[s.Service]}
	}

	for _, want := range []string{"[1]", "[2]", "[0]"} {
		var begin []int
		p, begin, _ = patch.Advance(p, look, time.Time{})
		if fmt.Sprint(begin) != want {
			t.Fatalf("the steps %v begin, want %s", begin, want)
		}
		p.Steps[begin[0]].State = core.StepPatched
	}
}
