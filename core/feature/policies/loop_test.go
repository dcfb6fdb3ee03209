package policies_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

var by = core.Meta{Principal: "local:ann", Verb: "test", Reason: "test"}

// cluster is a state with services, and the loop over it.
type cluster struct {
	t     *testing.T
	store *coretest.Store
	state *state.State
	ops   *leader
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, store: coretest.NewStore()}
	c.state = state.New(c.store)
	c.ops = newLeader(c.state, c.store)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = c.state.Run(ctx) })
	if err := c.state.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	group.Go(func() { looptest.Run(ctx, t, c.state, c.ops.policies.Loops()...) })
	t.Cleanup(func() { cancel(); group.Wait() })
	return c
}

func (c *cluster) put(fn func(tx *state.Tx)) {
	c.t.Helper()
	if _, err := c.state.Update(c.t.Context(), by, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		c.t.Fatal(err)
	}
}

// runs has a service run a revision of which the artifact is source.
func (c *cluster) runs(service string, revision int, source string) {
	c.t.Helper()
	c.put(func(tx *state.Tx) {
		spec := core.Spec{Artifact: core.Artifact{Source: source}, Compute: core.Compute{Driver: "process"}}
		state.Revisions.Put(tx, core.RevisionID(service, revision), core.Revision{
			Format: 1, Service: service, Number: revision, Spec: spec,
		})
		state.Services.Put(tx, service, core.Service{
			Format: 1, Name: service, Count: 1, Revision: revision, Active: revision, Revisions: revision,
		})
		state.Instances.Put(tx, service+"-a", core.Instance{
			Format: 1, ID: service + "-a", Service: service, Revision: revision, Desired: core.DesiredRun, Created: time.Now(),
		})
		state.InstanceStatuses.Put(tx, service+"-a", core.InstanceStatus{
			Format: 1, ID: service + "-a", Service: service, Phase: core.InstanceRunning,
		})
	})
}

// after gives the violations once a time has passed.
func (c *cluster) after(d time.Duration) map[string]core.PolicyViolation {
	<-time.After(d) // in a bubble
	synctest.Wait()
	out := map[string]core.PolicyViolation{}
	for id, v := range state.Violations.All(c.state.View()) {
		out[id] = v
	}
	return out
}

func (c *cluster) declare(policies ...core.DeclaredPolicy) {
	c.t.Helper()
	if _, err := c.ops.policies.Apply(c.t.Context(), by, policies, nil); err != nil {
		c.t.Fatal(err)
	}
}

// A violation exists from the time when a service violates a policy until it does not any more. Only these two changes
// are written, and running instances are not affected.
func TestViolationsAreTransitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.runs("web", 1, "elsewhere/web")
		c.runs("api", 1, "ours/api")
		ours := core.PolicySpec{Level: core.PolicyDenies, Require: "service.artifact.source.startsWith('ours/')"}
		c.declare(core.DeclaredPolicy{Name: "ours", Spec: ours})
		began := time.Now()
		all := c.after(time.Second)
		if v := all["ours/web"]; len(all) != 1 || v.Revision != 1 || v.Since.Sub(began) > time.Second || v.Exception != "" {
			t.Fatalf("violations: %+v", all)
		}
		quiet := c.store.Seq()
		c.after(3 * time.Hour)
		if c.store.Seq() != quiet {
			t.Errorf("%d records were written while nothing changed", c.store.Seq()-quiet)
		}

		made, err := c.ops.policies.Except(t.Context(), by, "ours", "web", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if v := c.after(time.Second)["ours/web"]; v.Exception != made.Exception.ID || !v.Since.Equal(all["ours/web"].Since) {
			t.Errorf("with an exception: %+v", v)
		}
		if v := c.after(time.Hour)["ours/web"]; v.Exception != "" ||
			state.Exceptions.Seq(c.state.View(), made.Exception.ID) != 0 {
			t.Errorf("after the exception: %+v", v)
		}
		c.runs("web", 2, "ours/web")
		if all := c.after(time.Second); len(all) != 0 {
			t.Errorf("the service keeps it, and there is %+v", all)
		}
		if inst, ok := state.Instances.Get(c.state.View(), "web-a"); !ok || inst.Desired != core.DesiredRun ||
			inst.Reason != "" {
			t.Errorf("the instance was touched: %+v", inst)
		}
	})
}

// An accepted vulnerability counts again after the accepted time. Violations follow new advisories and decisions
// immediately.
func TestAcceptedVulnerabilities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.runs("web", 1, "web")
		c.declare(core.DeclaredPolicy{
			Name: "clean", Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{Name: "vulnerabilities"}},
		})
		if all := c.after(time.Second); len(all) != 0 {
			t.Errorf("before anything is known: %+v", all)
		}
		c.put(func(tx *state.Tx) {
			a := core.Assessment{
				Format: 1, At: time.Now(),
				Vulnerabilities: []core.Vulnerability{{ID: "CVE-2021-44228", Severity: core.AdvisoryCritical}},
			}
			state.Assessments.Put(tx, core.BillID("process", ""), a)
		})
		if all := c.after(time.Second); len(all) != 1 {
			t.Errorf("with a critical one: %+v", all)
		}
		accept := core.Triage{Vulnerability: "CVE-2021-44228", Status: core.TriageAccepted, Until: time.Now().Add(time.Hour)}
		if _, err := c.ops.patching.Decide(t.Context(), by, accept); err != nil {
			t.Fatal(err)
		}
		if all := c.after(time.Second); len(all) != 0 {
			t.Errorf("accepted: %+v", all)
		}
		if all := c.after(time.Hour); len(all) != 1 || len(c.decisions()) != 0 {
			t.Errorf("after its end: %+v, %+v", all, c.decisions())
		}
	})
}

func (c *cluster) decisions() (out []core.Triage) {
	for _, t := range state.Triages.All(c.state.View()) {
		out = append(out, t)
	}
	return out
}

// Some policies break with time alone.
func TestInstancesGetOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.runs("web", 1, "web")
		c.declare(core.DeclaredPolicy{
			Name: "young", Spec: core.PolicySpec{
				Level: core.PolicyWarns, Rule: &core.PolicyRule{Name: "max-age", MaxAge: core.Duration(24 * time.Hour)},
			},
		})
		if all := c.after(23 * time.Hour); len(all) != 0 {
			t.Errorf("too early: %+v", all)
		}
		if all := c.after(time.Hour + 2*time.Minute); len(all) != 1 {
			t.Errorf("after a day there is %+v", all)
		}
		if _, err := c.ops.policies.Delete(t.Context(), by, "young"); err != nil {
			t.Fatal(err)
		}
		if all := c.after(time.Second); len(all) != 0 {
			t.Errorf("the policy is deleted, and there is %+v", all)
		}
	})
}
