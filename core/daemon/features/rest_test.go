package features_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

// I14: the leader writes nothing while services wait, whatever they wait for.
func TestNothingIsWrittenWhileServicesWait(t *testing.T) {
	soak.Slow(t)
	approval := &core.ApprovalSpec{By: 1, Within: core.Duration(8 * time.Hour)}
	for name, begin := range map[string]func(w *world){
		"nothing": func(*world) {},
		"one of two approvals": func(w *world) {
			services := versions(2, 1, 2)
			services[0].Spec.Rollout.Approval, services[2].Spec.Rollout.Approval = approval, approval
			w.apply(services...)
			w.phase("api/2", core.RolloutApproving)
			_, err := w.ops.ApproveRollout(w.ctx, ann(), "api/2", false)
			w.must(err)
		},
		"a manual canary step": func(w *world) {
			services := versions(2, 1, 2)
			services[2].Spec.Rollout.Strategy = core.StrategyCanary
			services[2].Spec.Rollout.Canary = []core.CanaryStep{{Weight: 10, Manual: true}}
			w.apply(services...)
			w.phase("web/2", core.RolloutCanary)
		},
		"a service that does not start": func(w *world) {
			w.set(func() { w.bad["db-1.tar.gz"] = true })
			app := calling("app", 1)
			app.Spec.DependsOn = []string{"db"}
			w.apply(app, calling("db", 1))
		},
		"the approval of a service that takes an address over": func(w *world) {
			w.apply(version("old", 1, 1))
			w.rest("old", 1, 1)
			old, next := renamed("front")
			next.Spec.Rollout.Approval = approval
			w.apply(old, next)
			w.phase("new/1", core.RolloutApproving)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.openMarket(versions(1, 1, 1))
				begin(w)
				<-time.After(3 * time.Minute)
				before := w.store.transactions()
				<-time.After(3 * time.Minute)
				if written := w.store.transactions() - before; written != 0 {
					t.Errorf("%d records in three minutes", written)
				}
			})
		})
	}
}
