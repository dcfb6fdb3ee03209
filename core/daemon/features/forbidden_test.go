package features_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// findIn stores a critical finding in artifacts.
func (w *world) findIn(sources ...string) {
	for _, source := range sources {
		(&patches{world: w}).assess(source, vulnerable(critical, core.AdvisoryCritical))
	}
}

// awaitsApproval applies a revision of the shop, and waits until it needs its approval.
func (w *world) awaitsApproval(d core.Declared) {
	d.Spec.Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(72 * time.Hour)}
	w.apply(d)
	w.phase("shop/2", core.RolloutApproving)
}

func (w *world) approveShop() {
	_, err := w.ops.ApproveRollout(w.ctx, ann(), "shop/2", false)
	w.must(err)
}

// A finding that arrives during a rollout ends it as it would have refused the apply. What serves stays (I10).
func TestFindingDuringARollout(t *testing.T) {
	for name, c := range map[string]struct {
		story  func(w *world)
		serves int
	}{
		"while it waits for its approval": {serves: 1, story: func(w *world) {
			w.awaitsApproval(version("shop", 2, 3))
			w.findIn("shop-2.tar.gz")
		}},
		"just before its approval, also in the old artifact": {serves: 1, story: func(w *world) {
			w.awaitsApproval(version("shop", 2, 3))
			w.findIn("shop-1.tar.gz", "shop-2.tar.gz")
			_, _ = w.ops.ApproveRollout(w.ctx, ann(), "shop/2", false) // the rollout may have ended already
		}},
		"before its instances are healthy": {serves: 1, story: func(w *world) {
			w.apply(version("shop", 2, 3))
			w.findIn("shop-2.tar.gz")
		}},
		"in a canary step": {serves: 1, story: func(w *world) {
			d := version("shop", 2, 3)
			d.Spec.Rollout.Strategy, d.Spec.Rollout.Canary = core.StrategyCanary, []core.CanaryStep{{Weight: 10, Manual: true}}
			w.apply(d)
			w.phase("shop/2", core.RolloutCanary)
			w.findIn("shop-2.tar.gz")
		}},
		"while it replaces instances one after the other": {serves: 1, story: func(w *world) {
			d := version("shop", 2, 3)
			d.Spec.Rollout = core.RolloutSpec{Strategy: core.StrategyRolling}
			w.apply(d)
			w.phase("shop/2", core.RolloutSwitching)
			w.findIn("shop-2.tar.gz")
		}},
		"with an exception": {serves: 2, story: func(w *world) {
			w.awaitsApproval(version("shop", 2, 3))
			_, err := w.policies.Except(w.ctx, core.Meta{Principal: "local:ann", Verb: "test", Reason: "no fix yet"},
				"clean", "shop", time.Hour)
			w.must(err)
			w.findIn("shop-2.tar.gz")
			w.approveShop()
		}},
		"in the artifact that serves already": {serves: 2, story: func(w *world) {
			d := version("shop", 1, 3)
			d.Spec.Env = map[string]string{"COLOUR": "green"}
			w.awaitsApproval(d)
			w.findIn("shop-1.tar.gz")
			w.approveShop()
		}},
		"after its switch": {serves: 2, story: func(w *world) {
			w.apply(version("shop", 2, 3))
			w.phase("shop/2", core.RolloutBaking)
			w.findIn("shop-2.tar.gz")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				rule := core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{Name: "vulnerabilities"}}
				_, err := w.policies.Apply(w.ctx, ann(), []core.DeclaredPolicy{{Name: "clean", Spec: rule}}, nil)
				w.must(err)
				w.apply(version("shop", 1, 3))
				w.rest("shop", 1, 3)
				c.story(w)
				w.rest("shop", c.serves, 3)
				r, _ := state.Rollouts.Get(w.state.View(), "shop/2")
				if c.serves == 1 && (r.Failure == nil || !strings.Contains(r.Failure.Message, critical)) {
					t.Errorf("the rollout is %s with the failure %+v", r.Phase, r.Failure)
				}
			})
		})
	}
}
