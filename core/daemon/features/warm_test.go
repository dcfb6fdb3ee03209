package features_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// The warm revision of web calls that of api, and would keep it running.
func TestRetireEndsTheWarmCallersToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		services := versions(2, 1, 2)
		for _, i := range []int{0, 2} {
			services[i].Spec.Rollout.KeepPrevious = core.Duration(time.Hour)
		}
		w.apply(services...)
		if _, err := w.ops.Retire(w.ctx, ann(), "api"); !core.IsConflict(err) {
			t.Errorf("during the rollout: %v", err)
		}
		w.phase("api/2", core.RolloutRetiring)
		w.phase("web/2", core.RolloutRetiring)
		_, err := w.ops.Retire(identity.WithCaller(w.ctx, deployerOf("api")), ann(), "api")
		if svc, _ := state.Services.Get(w.state.View(), "api"); core.CodeOf(err) != core.CodeDenied || svc.Previous != 1 {
			t.Errorf("a token without web gets %v, and the warm revision is %d", err, svc.Previous)
		}
		_, err = w.ops.Retire(w.ctx, ann(), "api")
		w.must(err)
		w.rest("api", 2, 2)
		w.rest("web", 2, 2)
		_, err = w.ops.RollbackEnvironment(w.ctx, ann(), "market")
		w.must(err)
		w.until("the first revisions serve", func(v *state.View) bool { return active(v)[0] == 1 && active(v)[2] == 1 })
	})
}
