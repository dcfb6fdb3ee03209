package gitsource_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/core/state"
)

// succeed ends the newest rollouts of services well.
func (c *cluster) succeed(services ...string) {
	c.put(func(tx *state.Tx) {
		for _, name := range services {
			svc, _ := state.Services.Get(tx, name)
			r, _ := state.Rollouts.Get(tx, core.RolloutID(name, svc.Rollouts))
			svc.Active, r.Phase, r.SwitchedAt = r.To, core.RolloutSucceeded, time.Now()
			state.Services.Put(tx, name, svc)
			state.Rollouts.Put(tx, r.ID(), r)
		}
	})
}

// fail ends the newest rollout of a service before its switch.
func (c *cluster) fail(name string) {
	c.put(func(tx *state.Tx) {
		svc, _ := state.Services.Get(tx, name)
		r, _ := state.Rollouts.Get(tx, core.RolloutID(name, svc.Rollouts))
		svc.Revision, r.Phase, r.Failure = svc.Active, core.RolloutFailed, &core.Failure{Message: "exited"}
		state.Services.Put(tx, name, svc)
		state.Rollouts.Put(tx, r.ID(), r)
	})
}

func (c *cluster) applied(_ core.Applied, err error) { c.t.Helper(); c.must(err) }

func (c *cluster) wantDifferences(want string) {
	c.t.Helper()
	var all []string
	for _, d := range c.view("prod").Differences {
		all = append(all, fmt.Sprintf("%s %s: %s", d.Kind, d.Name, d.Message))
	}
	if got := strings.Join(all, "; "); got != want {
		c.t.Errorf("the differences are %q, want %q", got, want)
	}
}

// pushBoth applies a commit with the services a and b.
func (c *cluster) pushBoth(a, b string, more ...string) {
	c.t.Helper()
	c.awaitApplied(c.git.Push("a="+a+" b="+b, gittest.Files{
		"all.hcl": service("a", a, "count = 2") + service("b", b) + strings.Join(more, "\n"),
	}))
}

// I13: a commit applies a service only if it changes the declaration of that service.
func TestWhatWasTakenBackStaysBack(t *testing.T) {
	for name, test := range map[string]struct {
		takeBack         func(*cluster)
		desired, differs string
	}{
		"rollback": {func(c *cluster) {
			c.succeed("a")
			c.applied(c.ops.Rollback(c.t.Context(), admin, "a", 0))
		}, "a=1 b=2", "it was rolled back to revision 1"},
		"abort": {
			func(c *cluster) { c.applied(c.ops.Abort(c.t.Context(), admin, "a/2")) }, "a=1 b=2",
			"rollout a/2 has failed or was aborted",
		},
		"failure": {func(c *cluster) { c.fail("a") }, "a=1 b=2", "rollout a/2 has failed or was aborted"},
		"scale": {
			func(c *cluster) { c.applied(c.ops.Scale(c.t.Context(), admin.WithVerb(core.VerbServiceScale), "a", 0)) },
			"a=bad b=2", "its count is 0, not 2",
		},
		"delete": {func(c *cluster) { c.applied(c.ops.Delete(c.t.Context(), admin, "a")) }, "b=2", "it was deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.follow("prod", core.SourceSpec{})
			c.pushBoth("1", "1")
			c.succeed("a", "b")
			c.pushBoth("bad", "1")
			c.wantDifferences("")
			test.takeBack(c)
			c.pushBoth("bad", "2")
			c.wantDesired(test.desired)
			c.wantDifferences("service a: " + test.differs)
			if rollouts := c.view("prod").Status.Applied.Rollouts; name != "scale" && fmt.Sprint(rollouts) != "[b/2]" {
				t.Errorf("the commit has the rollouts %v", rollouts)
			}

			c.put(func(tx *state.Tx) {
				if svc, _ := state.Services.Get(tx, "a"); svc.Deleting { // its instances are gone
					state.Services.Delete(tx, "a")
				}
			})
			c.pushBoth("mended", "2")
			c.wantDesired("a=mended b=2")
			c.wantDifferences("")
		})
	}
}

// A new value of a secret neither differs from Git, nor brings back what was rolled back.
func TestNewSecretValueAfterARollback(t *testing.T) {
	c := newCluster(t)
	c.put(func(tx *state.Tx) {
		id := core.DriverID("n1", core.DriverCompute, "process")
		driver, _ := state.Drivers.Get(tx, id)
		driver.Capabilities = []string{"secrets"}
		state.Drivers.Put(tx, id, driver)
	})
	set := func(value string) {
		c.applied(c.ops.SetSecret(t.Context(), admin, "password", core.NewSecretValue{
			Value: []byte(value), Services: []string{"web"},
		}))
	}
	const mount = `mount "secret" {
  secret = "password"
  path   = "password"
}`
	set("first")
	c.follow("prod", core.SourceSpec{})
	c.awaitApplied(c.git.Push("first", web("1", mount)))
	c.succeed("web")
	set("second")
	c.succeed("web")
	c.wantDifferences("")
	c.awaitApplied(c.git.Push("bad", web("bad", mount)))
	c.succeed("web")
	c.applied(c.ops.Rollback(t.Context(), admin, "web", 0))
	c.succeed("web")
	set("third")
	c.awaitApplied(c.git.Push("another service", gittest.Files{"b.hcl": service("b", "1")}))
	c.wantDesired("b=1 web=1")
	c.wantDifferences("service web: it was changed, and has revision 4")
}

// The services of an environment that were undone because another one has failed switch together with its repair. They
// do not after an abort.
func TestEnvironmentAfterAFailure(t *testing.T) {
	const environment = `environment "shop" { services = ["a", "b"] }`
	for want, end := range map[string]func(*cluster){
		"a=2 b=mended": func(c *cluster) { c.fail("b") },
		"a=1 b=mended": func(c *cluster) { c.applied(c.ops.Abort(c.t.Context(), admin, "b/2")) },
	} {
		t.Run(want, func(t *testing.T) {
			c := newCluster(t)
			c.follow("prod", core.SourceSpec{})
			c.pushBoth("1", "1", environment)
			c.succeed("a", "b")
			c.pushBoth("2", "bad", environment)
			end(c)
			c.put(func(tx *state.Tx) { planning.NewWriter(time.Now()).AdvanceTogether(tx, []string{"a", "b"}) })
			c.wantDesired("a=1 b=1")
			c.pushBoth("2", "mended", environment)
			c.wantDesired(want)
		})
	}
}

func TestRemovedEnvironmentStaysRemoved(t *testing.T) {
	const environment = `environment "shop" { services = ["a", "b"] }`
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{})
	c.pushBoth("1", "1", environment)
	c.succeed("a", "b")
	c.applied(c.ops.RemoveEnvironment(t.Context(), admin.WithVerb(core.VerbEnvironmentRemove), "shop", false))
	c.pushBoth("1", "2", environment)
	c.wantDifferences("environment shop: it was removed")
	c.written(c.sources.SyncSource(t.Context(), admin, "prod"))
	c.await("the environment is back", func() bool { return len(c.view("prod").Differences) == 0 })
}

// A rollback from before an upgrade stays, although the earlier version has stored no declarations.
func TestStatusOfAnEarlierVersion(t *testing.T) {
	c := newCluster(t)
	c.follow("prod", core.SourceSpec{})
	c.pushBoth("1", "1")
	c.succeed("a", "b")
	c.pushBoth("bad", "1")
	c.stop()
	c.succeed("a")
	c.applied(c.ops.Rollback(t.Context(), admin, "a", 0))
	c.put(func(tx *state.Tx) {
		status, _ := state.SourceStates.Get(tx, "prod")
		applied := *status.Applied
		applied.Declarations, applied.Digest, status.Applied = nil, "of another evaluation", &applied
		state.SourceStates.Put(tx, "prod", status)
	})
	c.lead()
	c.await("the commit is read again", func() bool { return len(c.view("prod").Status.Applied.Declarations) == 2 })
	c.wantDifferences("service a: it was rolled back to revision 1")
	c.wantQuiet()
	c.pushBoth("bad", "2")
	c.wantDesired("a=1 b=2")
}
