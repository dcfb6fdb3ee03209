package policies_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// assess stores the vulnerabilities of an artifact of the shop: "one" is that of revision 1, "two" that of revision 2.
func assess(t *testing.T, o *leader, artifact string, since time.Time, found ...core.Vulnerability) {
	t.Helper()
	declared := shop(artifact)
	id := core.BillID(declared.Spec.Compute.Driver, declared.Spec.Artifact.Digest)
	put(t, o, func(tx *state.Tx) {
		state.Matchings.Put(tx, core.MatchingObject, core.Matching{
			Format: 1, At: since, Advisories: map[string]core.Digest{"osv": ""},
		})
		a := core.Assessment{Format: 1, At: since, Vulnerabilities: found}
		a.Follow(nil)
		state.SBOMs.Put(tx, id, core.Bill{Format: 1})
		state.Assessments.Put(tx, id, a)
	})
}

var log4shell = core.Vulnerability{
	ID: "CVE-2021-44228", Aliases: []string{"GHSA-jfh8-c2jp-5v3q"}, Package: "log4j-core", Version: "2.14.1",
	Severity: core.AdvisoryCritical, Fixed: []string{"2.17.1"},
}

// A blocked artifact can only be deployed again with an exception. The refusal has the command for it.
func TestBlockedArtifactsStayAway(t *testing.T) {
	o, now := served(t), time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	o.now = func() time.Time { return now }
	assess(t, o, "one", now, log4shell)
	assess(t, o, "two", now)
	blocked := shop("one")
	put(t, o, func(tx *state.Tx) {
		compliance.BlockArtifact(tx, &core.BlockedArtifact{
			Driver: blocked.Spec.Compute.Driver, Digest: blocked.Spec.Artifact.Digest,
			Vulnerabilities: []string{log4shell.ID}, Since: now, By: "test",
		})
	})
	apply := func() error { _, err := o.Apply(t.Context(), ann, declare("one"), nil); return err }
	rollback := func() error { _, err := o.Rollback(t.Context(), ann, "shop", 1); return err }
	for name, change := range map[string]func() error{"apply": apply, "rollback": rollback} {
		err := change()
		e, ok := core.AsError(err)
		if !ok || e.Code != core.CodeRefused || !strings.Contains(e.Message, log4shell.ID) ||
			!strings.Contains(e.Hint, "`instar policy except patched-away shop -for 24h -reason TEXT`") {
			t.Errorf("%s: %#v", name, err)
		}
	}
	if _, err := o.policies.Apply(t.Context(), ann, []core.DeclaredPolicy{
		{Name: core.PolicyPatched, Spec: core.PolicySpec{Level: core.PolicyWarns, Require: "true"}},
	}, nil); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("the policy is declared again: %v", err)
	}
	if _, err := o.policies.Except(t.Context(), ann, core.PolicyPatched, "shop", time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := rollback(); err != nil {
		t.Errorf("with an exception: %v", err)
	}
}

// A service with a blocked artifact can get fewer instances, but not more.
func TestBlockedArtifactsDoNotGrow(t *testing.T) {
	o := served(t)
	blocked := shop("two")
	put(t, o, func(tx *state.Tx) {
		compliance.BlockArtifact(tx, &core.BlockedArtifact{
			Driver: blocked.Spec.Compute.Driver, Digest: blocked.Spec.Artifact.Digest,
			Vulnerabilities: []string{log4shell.ID}, Since: time.Now(),
		})
	})
	scale := func(to int) error {
		_, err := o.Scale(t.Context(), ann.WithVerb(core.VerbServiceScale), "shop", to)
		return err
	}
	if err := scale(5); core.CodeOf(err) != core.CodeRefused {
		t.Errorf("more: %v", err)
	}
	if err := scale(1); err != nil {
		t.Errorf("fewer: %v", err)
	}
	if err := scale(0); err != nil {
		t.Errorf("none: %v", err)
	}
	if err := scale(2); err != nil {
		t.Errorf("back from none: %v", err)
	}
}

// A policy about vulnerabilities names them, and decisions apply at once. A plan warns if the vulnerabilities are not
// known.
func TestVulnerabilityPolicy(t *testing.T) {
	o, now := served(t), time.Now()
	o.now = func() time.Time { return now }
	rule := func(r core.PolicyRule) core.DeclaredPolicy {
		r.Name = "vulnerabilities"
		return core.DeclaredPolicy{Name: "patched", Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: &r}}
	}
	mustApply(t, o, rule(core.PolicyRule{}))
	plan, err := o.Plan(t.Context(), ann, declare("new"))
	if err != nil || plan.Refused() || !slices.ContainsFunc(plan.Services[0].Warnings, func(w string) bool {
		return strings.Contains(w, "not known whether it has vulnerabilities")
	}) {
		t.Errorf("plan of an artifact without an assessment: %+v, %v", plan, err)
	}
	mustApply(t, o, rule(core.PolicyRule{Known: true}))
	if _, err := o.Apply(t.Context(), ann, declare("new"), nil); core.CodeOf(err) != core.CodeRefused ||
		!strings.Contains(err.Error(), "no bill of materials") {
		t.Errorf("with known = true: %v", err)
	}
	assess(t, o, "new", now, log4shell)
	_, err = o.Apply(t.Context(), ann, declare("new"), nil)
	if core.CodeOf(err) != core.CodeRefused ||
		!strings.Contains(err.Error(), "CVE-2021-44228 in log4j-core 2.14.1 (critical, fixed in 2.17.1)") {
		t.Errorf("with a vulnerability: %v", err)
	}
	made, err := o.patching.Decide(t.Context(), ann, core.Triage{
		Vulnerability: "ghsa-jfh8-c2jp-5v3q", Service: "shop", Status: core.TriageAccepted, Until: now.Add(time.Hour),
	})
	if err != nil || len(made.Services) != 0 {
		t.Fatalf("%+v, %v", made, err)
	}
	if _, err := o.Apply(t.Context(), ann, declare("new"), nil); err != nil {
		t.Errorf("accepted: %v", err)
	}
}
