package features_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// pruning is a source with prune, whose commits the test applies.
type pruning struct {
	*world
	source  core.Source
	as      context.Context
	commits int
}

func pruningOf(w *world) *pruning {
	declared := core.DeclaredSource{Name: "prod", Spec: core.SourceSpec{URL: "https://git.example/infra.git", Prune: true}}
	_, err := w.sources.PutSource(w.ctx, ann(), declared)
	w.must(err)
	p := &pruning{world: w}
	p.source, _ = state.Sources.Get(w.state.View(), "prod")
	p.as = identity.WithCaller(w.ctx, identity.Caller{
		Principal: p.source.Principal(), Role: core.AccessDeployer, Services: p.source.Spec.Services,
	})
	return p
}

// commit plans and applies a commit with one service.
func (p *pruning) commit(d core.Declared) {
	p.t.Helper()
	p.commits++
	commit := core.Commit{ID: fmt.Sprintf("%040d", p.commits), Subject: "declare " + d.Name}
	_, _, err := p.sources.PlanCommit(p.as, &p.source, commit, core.Set{Services: []core.Declared{d}})
	p.must(err)
	p.must(p.sources.ApplyCommit(p.as, &p.source, commit, core.Set{Services: []core.Declared{d}}))
}

// wantPruned lets the source poll, and checks whether it has deleted the service old.
func (p *pruning) wantPruned(want bool) {
	p.t.Helper()
	p.must(p.sources.PruneUndeclared(p.as, &p.source, core.Commit{ID: strings.Repeat("0", 40)}))
	if svc, exists := state.Services.Get(p.state.View(), "old"); (!exists || svc.Deleting) != want {
		p.t.Fatalf("the old service is %+v; want it pruned: %t", svc, want)
	}
}

// One commit renames a service. Its address always has a route that serves (I8).
func TestCommitRenamesAService(t *testing.T) {
	mend := func(p *pruning, next core.Declared) {
		p.wantPruned(false)
		next.Spec.Artifact.Source = "new-2.tar.gz"
		p.commit(next)
		p.servedBy("new", "new/2", core.RolloutSucceeded)
	}
	for name, story := range map[string]func(p *pruning, next core.Declared){
		"with the name of its route": func(p *pruning, next core.Declared) {
			next.Spec.Routes[0].Name = "old"
			p.commit(next)
			p.servedBy("new", "new/1", core.RolloutBaking)
			p.wantPruned(false)
			p.servedBy("new", "new/1", core.RolloutSucceeded)
		},
		"after a version that does not start": func(p *pruning, next core.Declared) {
			p.set(func() { p.bad["new-1.tar.gz"] = true })
			p.commit(next)
			p.servedBy("old", "new/1", core.RolloutFailed)
			mend(p, next)
		},
		"after a version that fails in its bake": func(p *pruning, next core.Declared) {
			next.Spec.Rollout.Bake = core.Duration(time.Minute)
			p.commit(next)
			p.servedBy("new", "new/1", core.RolloutBaking)
			p.set(func() { p.bad["new-1.tar.gz"] = true })
			p.servedBy("old", "new/1", core.RolloutFailed)
			mend(p, next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := pruningOf(newWorld(t))
				p.commit(version("old", 1, 1))
				p.rest("old", 1, 1)
				_, next := renamed("front")
				story(p, next)
				p.wantPruned(true)
				p.served("the old service is gone", func(v *state.View, route *core.Route) bool {
					return route.Service == "new" && state.Services.Seq(v, "old") == 0
				})
			})
		})
	}
}

// I11: a commit does not move the clients of a service with data to one without it.
func TestCommitDoesNotRenameAServiceWithData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pruningOf(newWorld(t))
		p.commit(version("old", 1, 1))
		p.rest("old", 1, 1)
		p.update("controller", func(tx *state.Tx) {
			state.Volumes.Put(tx, "old/data", core.Volume{
				Format: core.Format, Service: "old", Name: "data", Node: "n1", Number: 1,
			})
		})
		_, next := renamed("front")
		if err := p.sources.ApplyCommit(p.as, &p.source, core.Commit{ID: "renames"},
			core.Set{Services: []core.Declared{next}}); !core.IsConflict(err) {
			t.Errorf("the commit ends with %v", err)
		}
	})
}
