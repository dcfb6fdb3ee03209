package gitsource_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/soak"
)

const label = "instar/eu/prod"

func eachForge(t *testing.T, test func(t *testing.T, c *cluster, kind core.ForgeKind)) {
	t.Parallel()
	for _, kind := range []core.ForgeKind{core.ForgeGitHub, core.ForgeGitLab, core.ForgeGitea} {
		t.Run(string(kind), func(t *testing.T) {
			c := newCluster(t)
			c.follow("prod", core.SourceSpec{Prune: true, Forge: &core.ForgeSpec{Kind: kind}})
			test(t, c, kind)
		})
	}
}

func (c *cluster) awaitStatus(commit, name, want string) {
	c.t.Helper()
	gitLab := strings.NewReplacer("running:", "pending:", "failed:", "failure:")
	c.await("the status "+want, func() bool { return strings.HasPrefix(gitLab.Replace(c.git.Status(commit, name)), want) })
}

func (c *cluster) wantComment(on string, parts ...string) {
	c.t.Helper()
	c.await("a comment", func() bool { return len(c.git.Comments(on)) > 0 })
	for _, part := range parts {
		if all := c.git.Comments(on); len(all) != 1 || !strings.Contains(all[0], part) {
			c.t.Errorf("want one comment with %q: %q", part, all)
		}
	}
}

func TestResultsOnCommits(t *testing.T) {
	eachForge(t, func(t *testing.T, c *cluster, kind core.ForgeKind) {
		first := c.git.Push("first", web("1"))
		c.awaitStatus(first, label, "pending: rolling out web/1")
		bad := c.git.Push("bad", web("2", "count = var."+strings.Repeat("x", 200)))
		c.awaitStatus(bad, label, "failure: web.hcl:4")
		if kind != core.ForgeGitea {
			c.wantComment(bad, "count = var.xxx", "^^^")
		}
		c.stop()
		c.lead()
		c.wantQuiet() // GitLab refuses the repeated status, which is not a failure

		c.endRollout("web/1", core.RolloutSucceeded)
		c.awaitStatus(first, label, "success")
		second := c.git.Push("second", web("2"))
		c.awaitStatus(second, label, "pending")
		c.git.Git("reset", "--hard", bad) // the force push leaves the second commit on no branch
		third := c.git.Push("third", web("3"))
		c.awaitStatus(second, label, "success: a later change has superseded")
		c.endRollout("web/3", core.RolloutFailed)
		c.awaitStatus(third, label, "failure: rollout web/3 has failed")
		if all := c.git.Comments(bad); len(all) > 1 {
			t.Errorf("the new leader has repeated the comment: %q", all)
		}
	})
}

func TestPlansOnMergeRequests(t *testing.T) {
	eachForge(t, func(t *testing.T, c *cluster, kind core.ForgeKind) {
		c.awaitApplied(c.git.Push("first", gittest.Files{"web.hcl": service("web", "1"), "old.hcl": service("old", "1")}))
		c.git.Git("switch", "-c", "topic")
		readme := c.git.Push("readme", gittest.Files{"README": "text"})
		change := c.git.Push("change", gittest.Files{"web.hcl": service("web", "2"), "old.hcl": ""})
		c.git.SetRequests(
			gittest.MergeRequest{Number: 1, Head: change, Target: "main", Fork: true},
			gittest.MergeRequest{Number: 2, Head: change, Target: "release"},
			gittest.MergeRequest{Number: 3, Head: readme, Target: "main"}, gittest.MergeRequest{
				Number: 4, Head: change, Target: "main",
			},
		)
		c.awaitStatus(readme, label+"/plan", "success: no changes")
		c.awaitStatus(change, label+"/plan", "success: 0 to create, 1 to change, 1 to delete")
		c.wantComment("4", `+ artifact.source = "2"`, `- service "old" will be deleted`)
		for _, number := range []string{"1", "2", "3"} {
			if all := c.git.Comments(number); len(all) > 0 {
				t.Errorf("merge request %s has %q", number, all)
			}
		}

		bad := c.git.Push("bad", web("2", `env = { A = file("../x") }`))
		c.git.SetRequests(gittest.MergeRequest{Number: 4, Head: bad, Target: "main"})
		c.awaitStatus(bad, label+"/plan", "failure")
		c.wantComment("4", "outside the repository")
		c.wantDesired("old=1 web=1")

		behind := c.git.Push("fixed", web("3"))
		c.git.Git("switch", "main")
		c.awaitApplied(c.git.Push("meanwhile", gittest.Files{"new.hcl": service("new", "1")}))
		c.git.Git("merge", "topic", "-m", "trial merge")
		ref := "refs/pull/4/merge"
		if kind == core.ForgeGitLab {
			ref = "refs/merge-requests/4/merge"
		}
		c.git.SetRequests(gittest.MergeRequest{Number: 4, Head: behind, Target: "main"})
		c.awaitStatus(behind, label+"/plan", "success: 0 to create, 1 to change, 2 to delete")
		c.wantComment("4", "rebase it")
		c.git.Git("push", c.git.Bare, "HEAD:"+ref)
		c.awaitStatus(behind, label+"/plan", "success: 0 to create, 1 to change, 1 to delete")
		c.wantComment("4", "merged into the branch", "1 to delete")
	})
}

// Gitea has no trial merges, and those of GitHub get stale. The plan of a merge request that is behind must not undo
// the newer commits of the branch.
func TestPlanWithoutTrialMerge(t *testing.T) {
	for _, kind := range []core.ForgeKind{core.ForgeGitea, core.ForgeGitHub} {
		t.Run(string(kind), func(t *testing.T) { planWithoutTrialMerge(newCluster(t), kind) })
	}
}

func planWithoutTrialMerge(c *cluster, kind core.ForgeKind) {
	c.follow("prod", core.SourceSpec{Prune: true, Forge: &core.ForgeSpec{Kind: kind}})
	base := c.git.Push("first", web("1"))
	c.git.Git("switch", "-c", "topic")
	head := c.git.Push("change", web("2"))
	c.git.Git("switch", "main")
	c.awaitApplied(c.git.Push("meanwhile", gittest.Files{"new.hcl": service("new", "1")}))
	c.git.SetRequests(gittest.MergeRequest{Number: 1, Head: head, Target: "main", Base: base})
	c.awaitStatus(head, label+"/plan", "success: 0 to create, 1 to change")
	c.wantComment("1", "merged into the branch", "0 to delete")

	c.awaitApplied(c.git.Push("conflict", web("3")))
	c.awaitStatus(head, label+"/plan", "success: 0 to create, 1 to change, 1 to delete")
	c.wantComment("1", "rebase it")
}

// On GitLab only the head pipeline of a merge request can block its merge, and it may start after the plan.
func TestPlanReachesTheHeadPipeline(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{Forge: &core.ForgeSpec{Kind: core.ForgeGitLab}})
	c.awaitApplied(c.git.Push("first", web("1")))
	c.git.Git("switch", "-c", "topic")
	request := gittest.MergeRequest{Number: 1, Head: c.git.Push("bad", web("2", "count = var.x")), Target: "main"}
	c.git.SetRequests(request)
	c.awaitStatus("topic", label+"/plan", "failure")
	request.Pipeline = 77
	c.git.SetRequests(request)
	c.awaitStatus("77", label+"/plan", "failure")
}

func TestRefusedRequestKeepsItsPins(t *testing.T) {
	soak.Slow(t)
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{Forge: &core.ForgeSpec{Kind: core.ForgeGitHub}})
	c.awaitApplied(c.git.Push("first", web("1")))
	var calls atomic.Int64
	c.resolve.Store(new(func() error {
		if calls.Add(1) == 2 {
			return errors.New("not uploaded yet")
		}
		return nil
	}))
	c.git.Git("switch", "-c", "topic")
	head := c.git.Push("change", gittest.Files{"a.hcl": service("a", "2"), "b.hcl": service("b", "3")})
	c.git.SetRequests(gittest.MergeRequest{Number: 1, Head: head, Target: "main"})
	c.awaitStatus(head, label+"/plan", "success: 2 to create")
	if n := calls.Load(); n != 3 {
		t.Errorf("%d artifacts were pinned, want a once and b twice", n)
	}
}

func TestFailingForgeDelaysNoCommit(t *testing.T) {
	c := newCluster(t)
	c.git.Limited.Store(true)
	c.follow("prod", core.SourceSpec{Forge: &core.ForgeSpec{Kind: core.ForgeGitHub}})
	first := c.git.Push("first", web("1"))
	c.awaitApplied(first)
	c.await("the failures are stored", func() bool {
		s := c.view("prod").Status
		return s.Reporting != nil && s.Planning != nil
	})
	c.git.Limited.Store(false)
	c.awaitStatus(first, label, "pending")
	c.await("the failures end", func() bool { s := c.view("prod").Status; return s.Reporting == nil && s.Planning == nil })
}

func TestSeveralClusters(t *testing.T) {
	eu := newCluster(t)
	us, hub := clusterFor(t, eu.git, "us"), &core.ForgeSpec{Kind: core.ForgeGitHub}
	first := eu.git.Push("first", gittest.Files{
		"web.hcl": "variable \"v\" {}\n" + service("web", "${var.v}"), "clusters/us.hcl": `v = "us"`,
	})
	eu.follow("prod", core.SourceSpec{Variables: map[string]string{"v": "eu"}, Forge: hub})
	us.follow("prod", core.SourceSpec{VarFiles: []string{"clusters/us.hcl"}, Forge: hub})
	eu.awaitStatus(first, label, "pending")
	us.awaitStatus(first, "instar/us/prod", "pending")
	eu.wantDesired("web=eu")
	us.wantDesired("web=us")
}
