package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A plan fails with the error of its apply, whichever stage finds it, and writes nothing.
func TestPlanRefusesWhatApplyRefuses(t *testing.T) {
	canary := declare("three")
	canary.Services[0].Spec.Ports = []core.Port{{Name: "http"}}
	canary.Services[0].Spec.Rollout.Strategy = core.StrategyCanary

	foreignValue := withSecret("blog")
	foreignValue.Secrets[0].Value = []byte("first")

	together := declare("three")
	together.Environments = []core.DeclaredEnvironment{{Name: "market", Services: []string{"shop"}}}

	for refusal, c := range map[string]struct {
		set    core.Set
		before func(*state.Tx)
	}{
		"needs requests":          {canary, func(*state.Tx) {}},
		"may not have the secret": {foreignValue, func(*state.Tx) {}},
		"environment": {together, func(tx *state.Tx) { // only the beginning of the rollout looks at the old revision
			serving, _ := state.Revisions.Get(tx, "shop/2")
			serving.Spec.Single = true
			state.Revisions.Put(tx, "shop/2", serving)
		}},
	} {
		t.Run(refusal, func(t *testing.T) {
			e := secretive(t)
			put(t, e, c.before)
			before := e.state.View().Seq()
			_, planned := e.Plan(t.Context(), ann, c.set)
			_, applied := e.Apply(t.Context(), ann, c.set, nil)
			if applied == nil || !strings.Contains(applied.Error(), refusal) {
				t.Fatalf("the apply returns %v", applied)
			}
			if planned == nil || planned.Error() != applied.Error() || core.CodeOf(planned) != core.CodeOf(applied) {
				t.Errorf("the plan returns %v, the apply %v", planned, applied)
			}
			if now := e.state.View().Seq(); now != before {
				t.Errorf("%d records were written", now-before)
			}
		})
	}
}

// Clients wait for the end of a rollback between the plan and the apply, so the plan only says so.
func TestPlanDuringARollbackSaysThatTheApplyWaits(t *testing.T) {
	e := served(t)
	put(t, e, func(tx *state.Tx) {
		svc, _ := state.Services.Get(tx, "shop")
		svc.Rollouts, svc.Revision, svc.Active = 2, 1, 1
		state.Services.Put(tx, "shop", svc)
		state.Rollouts.Put(tx, "shop/2", core.Rollout{
			Format: core.Format, Service: "shop", Number: 2, From: 1, To: 2, Phase: core.RolloutRollingBack,
			SwitchedAt: time.Now(),
		})
	})
	plan, err := e.Plan(t.Context(), ann, declare("three"))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(plan.Services[0].Warnings, "\n"); !strings.Contains(got, "rollout shop/2 is rolling back") {
		t.Errorf("the warnings are %q", got)
	}
}
