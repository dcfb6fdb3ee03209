package patching

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// A decision applies to all ids of a vulnerability. A newer decision about it replaces the older one.
func TestTriage(t *testing.T) {
	o, now := newFeature(t), time.Now()
	o.Now = func() time.Time { return now }
	log4shell := core.Vulnerability{
		ID: "CVE-2021-44228", Aliases: []string{"GHSA-jfh8-c2jp-5v3q"}, Package: "log4j-core", Version: "2.14.1",
		Severity: core.AdvisoryCritical, Fixed: []string{"2.17.1"},
	}
	put(t, o, func(tx *state.Tx) {
		digest := core.DigestBytes([]byte("two"))
		spec := core.Spec{Artifact: core.Artifact{Source: "two", Digest: digest}, Compute: core.Compute{Driver: "process"}}
		state.Revisions.Put(tx, core.RevisionID("shop", 1), core.Revision{Format: 1, Service: "shop", Number: 1, Spec: spec})
		state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: 2, Revision: 1, Active: 1, Revisions: 1})
		matching := core.Matching{Format: 1, At: now, Advisories: map[string]core.Digest{"osv": ""}}
		state.Matchings.Put(tx, core.MatchingObject, matching)
		a := core.Assessment{Format: 1, At: now, Vulnerabilities: []core.Vulnerability{log4shell}}
		a.Follow(nil)
		state.SBOMs.Put(tx, core.BillID("process", digest), core.Bill{Format: 1})
		state.Assessments.Put(tx, core.BillID("process", digest), a)
	})
	accept := core.Triage{Vulnerability: "GHSA-jfh8-c2jp-5v3q", Status: core.TriageAccepted, Until: now.Add(time.Hour)}
	for name, bad := range map[string]core.Triage{
		"no end":        {Vulnerability: "CVE-1-1", Status: core.TriageAccepted},
		"an end before": {Vulnerability: "CVE-1-1", Status: core.TriageAccepted, Until: now},
		"an end too late": {
			Vulnerability: "CVE-1-1", Status: core.TriageAccepted, Until: now.Add(2 * compliance.MaxExceptionTime),
		},
		"no id":         {Vulnerability: "all of them", Status: core.TriageNotAffected},
		"a bad service": {Vulnerability: "CVE-1-1", Service: "a/b", Status: core.TriageNotAffected},
		"no decision":   {Vulnerability: "CVE-1-1", Status: "fine"},
	} {
		if _, err := o.Decide(t.Context(), ann, bad); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := o.Decide(t.Context(), core.Meta{Principal: "local:ann", Verb: "test"},
		accept); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("without a reason: %v", err)
	}
	made, err := o.Decide(t.Context(), ann, accept)
	if err != nil || made.Triage.Vulnerability != log4shell.ID || !slices.Equal(made.Services, []string{"shop"}) ||
		made.Triage.By != "local:ann" || made.Triage.Reason != "because" {
		t.Fatalf("%+v, %v", made, err)
	}
	if _, err := o.Decide(t.Context(), ann,
		core.Triage{Vulnerability: log4shell.ID, Status: core.TriageNotAffected}); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Reopen(t.Context(), ann, log4shell.ID, "shop", ""); core.CodeOf(err) != core.CodeNotFound ||
		!strings.Contains(err.Error(), log4shell.ID) {
		t.Errorf("reopened for one service, where all are decided about: %v", err)
	}
	out, err := o.Reopen(t.Context(), ann, "ghsa-JFH8-c2jp-5v3q", "", "")
	if err != nil || len(out.Ended) != 1 || out.Ended[0].Status != core.TriageNotAffected {
		t.Errorf("%+v, %v", out, err)
	}
}
