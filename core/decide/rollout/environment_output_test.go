package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// A token with limited reads may read the rollout of one service of an environment, and not the output of the others.
func TestOutputStaysInTheRolloutOfItsService(t *testing.T) {
	view := func(name string, phase core.RolloutPhase) rollout.View {
		return rollout.View{
			Service: core.Service{Name: name, Count: 1, Revision: 1, Revisions: 1, Rollouts: 1},
			Specs:   map[int]*core.Spec{1: specOf(name)},
			Rollout: &core.Rollout{
				Service: name, Number: 1, To: 1, Phase: phase, Environment: &core.EnvironmentRollout{Name: "site", Number: 1},
			},
		}
	}
	bank := view("bank", core.RolloutFailed)
	bank.Rollout.Failure = &core.Failure{Message: "it has exited" + core.Excerpt("wrong password hunter2")}
	joints := rollout.Together([]rollout.View{bank, view("blog", core.RolloutProvisioning)}, time.Now())
	if len(joints) != 1 {
		t.Fatalf("%d rollouts change, want that of blog", len(joints))
	}
	if why := joints[0].Change.Ended.AbortAsked; why != "service bank of environment site: it has exited" {
		t.Errorf("the rollout of blog ends with %q", why)
	}
}
