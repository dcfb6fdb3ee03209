package features_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

func deployerOf(services ...string) identity.Caller {
	return identity.Caller{Principal: "token:team", Role: core.AccessDeployer, Services: services}
}

// I12: a token for one service of an environment does not end the rollouts of the others.
func TestEndingAJointRolloutNeedsAllItsServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		services := versions(2, 1, 2)
		services[0].Spec.Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
		w.apply(services...)
		w.phase("api/2", core.RolloutApproving)

		web := identity.WithCaller(w.ctx, deployerOf("web"))
		refused := func(want core.Code) func(core.Applied, error) {
			return func(_ core.Applied, err error) {
				t.Helper()
				if core.CodeOf(err) != want || !strings.Contains(err.Error(), `may not change the service "api"`) {
					t.Errorf("the error is %v, want %s", err, want)
				}
			}
		}
		next := core.Set{Services: versions(2, 1, 3)[2:]}
		refused(core.CodeConflict)(w.ops.Apply(web, ann(), next, nil))
		refused(core.CodeDenied)(w.ops.Abort(web, ann(), "web/2"))
		refused(core.CodeDenied)(w.ops.Rollback(web, ann(), "web", 0))
		refused(core.CodeDenied)(w.ops.Delete(web, ann(), "web"))

		_, err := w.ops.Abort(identity.WithCaller(w.ctx, deployerOf("web", "api")), ann(), "web/2")
		w.must(err)
		w.phase("api/2", core.RolloutFailed)
		_, err = w.ops.Apply(web, ann(), core.Set{Services: versions(1, 1, 3)[2:]}, nil)
		w.must(err)
	})
}

// I12: a patch gives new revisions to the callers of a service in its environment.
func TestPatchNeedsTheRightToTheCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		ctx := identity.WithCaller(w.ctx, deployerOf("search", "api"))
		_, byHand := w.patching.Start(ctx, ann(), core.PatchRequest{Services: []string{"search"}})
		search := versions(1, 1, 1)[1]
		search.Patch = &core.PatchSpec{MaxAge: core.Duration(time.Hour)}
		_, automatic := w.ops.Plan(ctx, ann(), core.Set{Services: []core.Declared{search}})
		for _, err := range []error{byHand, automatic} {
			if core.CodeOf(err) != core.CodeDenied || !strings.Contains(err.Error(), `may not change the service "web"`) {
				t.Errorf("a patch of search: %v", err)
			}
		}
		web := identity.WithCaller(w.ctx, deployerOf("web"))
		if _, err := w.patching.Start(web, ann(), core.PatchRequest{Services: []string{"web"}}); !core.IsNotFound(err) {
			t.Errorf("a patch of web, which has no callers and no vulnerabilities: %v", err)
		}
	})
}

// I12: another spelling of a listener does not avoid the check of rights.
func TestListenerUnderAnotherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		at := func(name, listen string) core.Declared {
			d := version(name, 1, 1)
			d.Spec.Routes[0].Listen = listen
			return d
		}
		w.apply(at("shop", "127.0.0.1:80"))
		for listen, isDenied := range map[string]bool{
			"localhost:80": true, "[::ffff:127.0.0.1]:80": true, "[::0]:80": true, "127.0.0.2:80": false, "localhost:81": false,
		} {
			_, err := w.ops.Plan(identity.WithCaller(w.ctx, blogger), ann(), core.Set{
				Services: []core.Declared{at("blog", listen)},
			})
			if (err != nil) != isDenied || isDenied && core.CodeOf(err) != core.CodeDenied {
				t.Errorf("%s: %v", listen, err)
			}
		}
	})
}
