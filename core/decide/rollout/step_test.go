package rollout_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// Older versions store no steps, and drop them when they write a rollout. The planner must compile the same steps again
// in every phase, and the rollout must go on.
func TestRolloutWithoutStoredSteps(t *testing.T) {
	const forward = "provisioning verifying switching baking "
	abort := func(t *testing.T, w *world) { must(t, w.rollback(0)) }
	for name, c := range map[string]struct {
		spec  *core.Spec
		do    func(t *testing.T, w *world)
		at    []core.RolloutPhase
		takes time.Duration // from the switch to the end; 0: not checked
		want  string
	}{
		"blue-green": {
			spec: specOf("web"), takes: time.Hour + 30*time.Second, want: forward + "retiring succeeded",
			at: []core.RolloutPhase{
				core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching, core.RolloutBaking, core.RolloutRetiring,
			},
		},
		"rolling": {
			spec: rollingSpec("1", "0", "web"), takes: 30 * time.Second, want: forward + "succeeded",
			at: []core.RolloutPhase{core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching, core.RolloutBaking},
		},
		"blue-green back": {
			spec: specOf("web"), do: abort, at: []core.RolloutPhase{core.RolloutRollingBack},
			want: forward + "rolling_back rolled_back",
		},
		"rolling back": {
			spec: rollingSpec("1", "0", "web"), do: abort, at: []core.RolloutPhase{core.RolloutRollingBack},
			want: forward + "rolling_back rolled_back",
		},
	} {
		for _, phase := range c.at {
			t.Run(name+" "+phase.String(), func(t *testing.T) {
				w := deployed(t, specOf("web"))
				w.specs[2] = c.spec
				must(t, w.apply(2, 3))
				if c.do != nil {
					until(t, w, core.RolloutBaking)
					c.do(t, w)
				}
				until(t, w, phase)
				r := w.rollout()
				steps := r.Steps
				r.Steps = nil
				w.rollouts[r.Number] = r
				w.plan(99)
				if got := w.rollout().Steps; len(steps) == 0 || !reflect.DeepEqual(got, steps) {
					t.Errorf("steps %+v, want %+v", got, steps)
				}
				r = finish(t, w, 3)
				if phases(r) != c.want || c.takes != 0 && r.EndedAt.Sub(r.ConfirmedAt) != c.takes {
					t.Errorf("%s, %s from the switch to the end", phases(r), r.EndedAt.Sub(r.ConfirmedAt))
				}
			})
		}
	}
}
