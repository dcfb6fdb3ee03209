package gitsource_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/core/state"
)

func TestPollingAndForcePush(t *testing.T) {
	c := newCluster(t)
	first := c.git.Push("Add web", web("1"))
	c.follow("prod", core.SourceSpec{Interval: core.Duration(time.Second)})
	c.awaitApplied(first)
	if meta := c.records()[c.store.Seq()-1].Txn.Meta; meta.Principal != "source:prod" ||
		meta.Reason != "Add web (commit "+first+" by Test <test@example.com>)" {
		t.Errorf("the record has %+v", meta)
	}
	c.git.Git("update-ref", "-d", "HEAD")
	c.awaitApplied(c.git.Push("Unrelated history", gittest.Files{
		"web.hcl": "\uFEFF" + strings.ReplaceAll(service("web", "2"), "\n", "\r\n"),
	}))
	c.wantDesired("web=2")
	c.git.Reset(first)
	c.awaitApplied(first)
	c.wantDesired("web=1")
}

func TestBadCommitChangesNothing(t *testing.T) {
	c := newCluster(t)
	good := c.git.Push("good", gittest.Files{"web.hcl": service("web", "1"), "old.hcl": service("web-old", "1")})
	c.follow("prod", core.SourceSpec{Prune: true, Services: []string{"web*"}})
	c.awaitApplied(good)
	rules := policies.Feature{State: c.state, Engine: c.ops, Now: time.Now}
	_, err := rules.Apply(t.Context(), admin, []core.DeclaredPolicy{
		{Name: "small", Spec: core.PolicySpec{Level: "deny", Require: "service.count < 5", Message: "too many"}},
	}, nil)
	c.must(err)
	for why, text := range map[string]string{
		"bad.hcl:1":                       "service {",
		"may change only web*":            service("db", "1"),
		"too many":                        service("web2", "1", "count = 9"),
		"instar source apply":             `source "git" "other" { url = "x" }`,
		"may set only secrets of its ser": `secret "token" { services = ["web"] }`,
	} {
		c.awaitRefused(c.git.Push("bad", gittest.Files{"web.hcl": service("web", "2"), "old.hcl": "\n", "bad.hcl": text}),
			why)
		c.wantDesired("web=1 web-old=1")
	}
	c.wantQuiet()
	c.git.Reset(good)
	c.awaitApplied(good)
}

func TestRefusedCommitIsTriedAgain(t *testing.T) {
	c := newCluster(t)
	c.resolve.Store(new(func() error { return errors.New("not built yet") }))
	commit := c.git.Push("first", web("1"))
	c.follow("prod", core.SourceSpec{})
	c.awaitRefused(commit, "not built yet")
	c.resolve.Store(nil)
	c.awaitApplied(commit)
}

func TestUnreachable(t *testing.T) {
	c := newCluster(t)
	awaitFailure := func(why string) {
		t.Helper()
		c.await(why, func() bool {
			v := c.view("prod")
			return v.State == core.SourceUnreachable && strings.Contains(v.Message, why)
		})
		c.wantDesired("web=1")
	}
	c.follow("prod", core.SourceSpec{Prune: true})
	c.awaitApplied(c.git.Push("first", web("1")))
	c.git.Git("-C", c.git.Bare, "branch", "-m", "main", "trunk")
	awaitFailure(`no branch named "main"`)
	c.setSecret("token", gittest.Token+"-expired")
	awaitFailure("access denied")
	c.git.Down.Store(true)
	second := c.git.Push("second", web("2"))
	awaitFailure("the server answers 502") // the number alone may be in the port of the URL
	c.wantQuiet()
	c.git.Down.Store(false)
	c.setSecret("token", gittest.Token)
	c.awaitApplied(second)
	if _, err := c.ops.RemoveSecret(t.Context(), admin, "token", 0); !core.IsConflict(err) {
		t.Errorf("removing the source's secret: %v", err)
	}
}

// holdApply pushes a commit, and blocks its apply until release is called.
func (c *cluster) holdApply(files gittest.Files) (release func()) {
	var held atomic.Bool
	released := make(chan struct{})
	c.resolve.Store(new(func() error {
		held.Store(true)
		select {
		case <-released:
		case <-c.t.Context().Done():
		}
		return c.t.Context().Err()
	}))
	c.git.Push("held", files)
	c.await("the apply begins", held.Load)
	return func() { close(released) }
}

func TestTwoCommitsAtOnce(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{})
	release := c.holdApply(web("1"))
	c.git.Push("second", web("2"))
	third := c.git.Push("third", web("3"))
	release()
	c.awaitApplied(third)
	c.wantDesired("web=3")
	if svc, _ := state.Services.Get(c.state.View(), "web"); svc.Revisions != 2 {
		t.Errorf("%d revisions, want those of the first and the third commit", svc.Revisions)
	}
}

func TestPauseStopsAnApplyInProgress(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{})
	release, before := c.holdApply(web("1")), c.view("prod").Source
	c.written(c.sources.PauseSource(t.Context(), admin, "prod"))
	release()
	c.stop()
	c.wantDesired("")
	if err := c.sources.ApplyCommit(t.Context(), &before, core.Commit{},
		core.Set{}); core.CodeOf(err) != core.CodeUnavailable {
		t.Errorf("an apply for the earlier generation: %v", err)
	}
	c.lead()
	c.written(c.sources.ResumeSource(t.Context(), admin, "prod"))
	c.await("the commit is applied", func() bool { return c.desired() == "web=1" })
}

// Neither polls, nor a new leader, nor a commit to other files undo what an operator has done.
func TestManualChangeStaysUntilSync(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{})
	c.awaitApplied(c.git.Push("first", web("1")))
	set := core.Set{
		Services: []core.Declared{
			{
				Name: "web", Count: 1,
				Spec: core.Spec{Artifact: core.Artifact{Source: "fix"}, Compute: core.Compute{Driver: "process"}},
			},
		},
	}
	if plan, err := c.ops.Plan(t.Context(), admin, set); err != nil ||
		!strings.Contains(strings.Join(plan.Services[0].Warnings, ""), `source "prod"`) {
		t.Errorf("the plan does not warn: %+v, %v", plan, err)
	}
	_, err := c.ops.Apply(t.Context(), admin, set, nil)
	c.must(err)
	c.stop()
	c.lead()
	c.wantQuiet()
	readme := c.git.Push("readme", gittest.Files{"README": "text"})
	c.awaitApplied(readme)
	c.wantDesired("web=fix")
	c.written(c.sources.SyncSource(t.Context(), admin, "prod"))
	c.awaitApplied(readme)
	c.wantDesired("web=1")
}

func TestPrune(t *testing.T) {
	c := newCluster(t)
	first := c.git.Push("first", gittest.Files{
		"a/x.hcl": service("web", "1") + service("old", "1") + service("moved", "1"), "b/x.hcl": service("moved", "2"),
	})
	c.follow("prod", core.SourceSpec{Path: "a"})
	c.awaitApplied(first)
	c.follow("other", core.SourceSpec{Path: "b"})
	c.await("the other source is refused", func() bool {
		return strings.Contains(c.view("other").Message, `belongs to the source "prod"`)
	})

	second := c.git.Push("second", gittest.Files{"a/x.hcl": service("web", "1"), "c/renamed.hcl": service("web", "1")})
	c.awaitApplied(second)
	c.written(c.sources.SyncSource(t.Context(), admin, "other"))
	c.await("nothing is deleted without prune", func() bool { return c.desired() == "moved=2 old=1 web=1" })

	pruning := c.view("prod").Source.Spec
	pruning.Path, pruning.Prune, pruning.Interval = "c", true, 0
	if plan, err := c.sources.PlanSource(t.Context(), core.DeclaredSource{Name: "prod", Spec: pruning}); err != nil ||
		!slices.Equal(plan.Prunes, []string{"old"}) {
		t.Errorf("the plan is %+v, %v", plan, err)
	}
	c.follow("prod", pruning)
	c.awaitApplied(second)
	c.wantDesired("moved=2 web=1")

	c.awaitRefused(c.git.Push("no service", gittest.Files{"c/renamed.hcl": "locals {}"}), "would delete all")
	c.awaitRefused(c.git.Push("no directory", gittest.Files{"c/renamed.hcl": ""}), "does not exist")
	c.written(c.sources.DeleteSource(t.Context(), admin, "prod"))
	c.wantDesired("moved=2 web=1")
}

func TestPruneWaitsForCallers(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{Prune: true})
	c.awaitApplied(c.git.Push("first", gittest.Files{"web.hcl": service("web", "1"), "api.hcl": service("api", "1")}))
	setCalls := func(calls ...core.Call) {
		c.put(func(tx *state.Tx) {
			state.Services.Put(tx, "caller", core.Service{Format: 1, Name: "caller", Revision: 1, Active: 1})
			state.Revisions.Put(tx, core.RevisionID("caller", 1), core.Revision{
				Format: 1, Service: "caller", Number: 1, Spec: core.Spec{Calls: calls},
			})
			state.Routes.Put(tx, core.LinkName("api"), core.Route{
				Format: 1, Name: core.LinkName("api"), Service: "api",
				Spec: core.RouteSpec{Name: core.LinkName("api"), Link: &core.Link{Callers: []string{"caller"}}},
			})
		})
	}
	setCalls(core.Call{Service: "api"})
	c.awaitApplied(c.git.Push("second", gittest.Files{"api.hcl": ""}))
	c.wantDesired("api=1 caller= web=1")
	setCalls()
	c.await("api is deleted", func() bool { return c.desired() == "caller= web=1" })
}

func TestSignedCommits(t *testing.T) {
	c := newCluster(t)
	unsigned := c.git.Push("unsigned", web("0"))
	c.follow("prod", core.SourceSpec{SignedBy: []string{c.git.SignWithSSH()}})
	c.awaitRefused(unsigned, "not signed")
	c.git.Env = append(c.git.Env, "GIT_COMMITTER_DATE=2020-01-01T00:00:00Z")
	old := c.git.Commit("old", web("1"))
	c.git.Env = append(c.git.Env, "GIT_COMMITTER_DATE=2021-01-01T00:00:00Z")
	c.awaitApplied(c.git.Push("new", web("2")))
	c.git.Reset(old)
	c.awaitRefused(old, "older than")
	c.wantDesired("web=2")
	c.written(c.sources.SyncSource(t.Context(), admin, "prod"))
	c.awaitApplied(old)
	c.git.Env = append(c.git.Env, "GIT_COMMITTER_DATE=2019-01-01T00:00:00Z")
	c.awaitApplied(c.git.Push("from a machine whose clock is behind", web("3")))
}

func TestMissingBranch(t *testing.T) {
	c := newCluster(t)
	c.git.Push("first", web("1"))
	c.git.Git("push", c.git.Bare, "HEAD:refs/tags/v1")
	for branch, want := range map[string]string{"master": `declare branch = "main"`, "v1": "that is a tag"} {
		source := core.SourceSpec{URL: c.git.URL, CA: c.git.CA, Credentials: "token", Branch: branch}
		if plan, err := c.sources.PlanSource(t.Context(), core.DeclaredSource{Name: "prod", Spec: source}); err != nil ||
			!strings.Contains(plan.Error, want) {
			t.Errorf("%s: %q, %v; want %q", branch, plan.Error, err, want)
		}
	}
}
