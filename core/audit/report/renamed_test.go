package report

import (
	"bytes"
	"io"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

const (
	ghsaID = "GHSA-jfh8-c2jp-5v3q"
	cveID  = "CVE-2021-44228"
)

// renamed is a log in which a service has an advisory from January 2, whose findings change on each later day.
func renamed(t testing.TB, key string, later ...[]core.Vulnerability) *log {
	l := newLog(t, "dev/4f1c/1")
	l.write("agent:n1", "agent.report", "", put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: key}))
	spec := core.Spec{Artifact: core.Artifact{Source: "shop:1", Digest: "a"}, Compute: core.Compute{Driver: "docker"}}
	l.write("controller", "service.apply", "",
		put(t, core.KindRevision, "web/1", core.Revision{Format: 1, Service: "web", Number: 1, Spec: spec}),
		put(t, core.KindService, "web", core.Service{Format: 1, Name: "web", Revision: 1, Active: 1}),
		put(t, core.KindInstance, "web-a", core.Instance{
			Format: 1, ID: "web-a", Service: "web", Revision: 1, Node: "n1", Created: l.now,
		}))
	assess := func(found ...core.Vulnerability) {
		l.write("controller", "advisories.assess", "",
			put(t, core.KindAssessment, core.BillID("docker", "a"), core.Assessment{Format: 1, Vulnerabilities: found}))
	}
	l.on(2)
	assess(severe(ghsaID))
	decision := core.Triage{
		Format: 1, Vulnerability: ghsaID, Status: core.TriageNotAffected, Since: l.now, By: "local:root", Reason: "unused",
	}
	l.write("local:root", "vulnerability.decide", "", put(t, core.KindTriage, "x", decision))
	for i, found := range later {
		l.on(3 + i)
		assess(found...)
	}
	return l
}

func severe(id string, aliases ...string) core.Vulnerability {
	return core.Vulnerability{
		ID: id, Aliases: aliases, Package: "log4j-core", Version: "2.14.1", Severity: core.AdvisoryCritical,
	}
}

// An advisory that gets its CVE keeps one line with its first date, and its decisions, in every report. The line can be
// verified.
func TestAdvisoryGetsItsCVE(t *testing.T) {
	n := newNode(t)
	for name, later := range map[string][][]core.Vulnerability{
		"renamed":                {{severe(cveID, ghsaID)}},
		"another database first": {{severe(cveID), severe(ghsaID)}, {severe(cveID), severe(cveID, ghsaID)}},
	} {
		l := renamed(t, n.key, later...)
		var export bytes.Buffer
		if _, err := audit.Export(t.Context(), &export, l, n.signer); err != nil {
			t.Fatal(err)
		}
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(export.Bytes())), nil }
		for _, subject := range []string{"", cveID, ghsaID} {
			r := n.build(t, l, func(r *Request) {
				if subject != "" {
					r.Framework, r.Subject = Patching.ID, subject
				}
			})
			rows := topicIn(t, r, "vulnerabilities").Rows
			if len(rows) != 1 || rows[0].Values["vulnerability"] != cveID ||
				rows[0].Values["since"][:10] != "2026-01-02" || rows[0].Values["until"] != "" {
				t.Errorf("%s, about %q: %+v", name, subject, rows)
			}
			if decisions := topicIn(t, r, "triage"); decisions.Count != 1 {
				t.Errorf("%s, about %q: the decisions are %+v", name, subject, decisions)
			}
			if result, err := VerifyWith(reopen(t, n.seal(t, r).HTML()), n.trust, open); err != nil || result.Unfounded != 0 {
				t.Errorf("%s, about %q: %+v, %v", name, subject, result, err)
			}
			if subject == "" {
				continue
			}
			if instances := topicIn(t, r, "instances").Rows; len(instances) != 1 ||
				instances[0].Values["since"][:10] != "2026-01-02" {
				t.Errorf("%s, about %q: the instances are %+v", name, subject, instances)
			}
		}
	}
}
