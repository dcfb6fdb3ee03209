package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func (w *world) isDeleted(service string) bool {
	svc, exists := state.Services.Get(w.state.View(), service)
	return !exists || svc.Deleting
}

// I12: a source prunes its service only when no rollout of another team ends with it.
func TestPruneEndsNoRolloutOfAnotherTeam(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		p := pruningOf(w)
		p.as = identity.WithCaller(w.ctx, deployerOf("web", "blog"))
		p.commit(calling("web", 1, "api"))
		services := versions(2, 1, 2)
		services[0].Spec.Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
		w.apply(services...)
		w.phase("api/2", core.RolloutApproving)

		p.commit(calling("blog", 1))
		if w.isDeleted("web") {
			t.Fatal("the source has deleted web during the rollout of api")
		}
		_, err := w.ops.ApproveRollout(w.ctx, core.VerbServiceUpdate.By("local:bob", ""), "api/2", false)
		w.must(err)
		w.serves(2, 1, 2)
		w.must(w.sources.PruneUndeclared(p.as, &p.source, core.Commit{ID: strings.Repeat("0", 40)}))
		if !w.isDeleted("web") {
			t.Error("the source has not deleted web after the rollout")
		}
	})
}

func TestCopyOutlivesItsEndWhileItIsCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.openMarket(versions(1, 1, 1))
		_, err := w.ops.CopyEnvironment(w.ctx, ann(), "market",
			core.EnvironmentCopy{As: "review", TTL: core.Duration(time.Minute)})
		w.must(err)
		w.apply(calling("tester", 1, "review-api"))
		w.until("the copy is overdue", func(v *state.View) bool {
			if w.isDeleted("review-api") {
				t.Fatal("review-api is deleted while tester calls it")
			}
			is, _ := state.Environments.Get(v, "review")
			return time.Since(is.Until) > time.Second
		})
		if risks := admission.CopyRisks(w.state.View(), time.Now()); !slices.ContainsFunc(risks, func(r core.Risk) bool {
			return strings.Contains(r.Message, `service "tester" uses the address of service "review-api"`)
		}) {
			t.Errorf("the risks do not say why the copy stays: %+v", risks)
		}
		_, err = w.ops.Delete(w.ctx, ann(), "tester")
		w.must(err)
		w.until("the copy is gone", func(v *state.View) bool { return state.Services.Seq(v, "review-api") == 0 })
	})
}

func TestReturnDeletesNewerServicesThatCallEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		before := w.apply(calling("blog", 1)).Receipt.Seq
		w.apply(calling("api", 1), calling("web", 1, "api"))
		w.rest("web", 1, 2)
		_, err := w.checkpoints.Return(w.ctx, ann(), core.Point{Seq: before}, checkpoint.ReturnOptions{DeleteNewer: true})
		w.must(err)
		if !w.isDeleted("api") || !w.isDeleted("web") {
			t.Error("a newer service stays")
		}
	})
}
