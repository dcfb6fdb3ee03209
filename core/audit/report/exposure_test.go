package report

import (
	"bytes"
	"io"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// patched is a log in which a service is found vulnerable and patched: three instances of revision 1 go, one of them is
// still there.
func patched(t testing.TB, key string) *log {
	l := newLog(t, "dev/4f1c/1")
	agent := func(ops ...core.Op) { l.write("agent:n1", "agent.report", "", ops...) }
	agent(put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: key}))
	revision := func(n int, digest core.Digest) core.Op {
		spec := core.Spec{
			Artifact: core.Artifact{Source: "shop:" + string(digest), Digest: digest}, Compute: core.Compute{Driver: "docker"},
		}
		return put(t, core.KindRevision, core.RevisionID("web", n), core.Revision{
			Format: 1, Service: "web", Number: n, Spec: spec,
		})
	}
	service := func(active int) core.Op {
		return put(t, core.KindService, "web", core.Service{Format: 1, Name: "web", Revision: active, Active: active})
	}
	instance := func(id string, revision int) core.Op {
		return put(t, core.KindInstance, id, core.Instance{
			Format: 1, ID: id, Service: "web", Revision: revision, Node: "n1", Created: l.now,
		})
	}
	phase := func(id string, p core.InstancePhase) core.Op {
		return put(t, core.KindInstanceStatus, id, core.InstanceStatus{
			Format: 1, ID: id, Service: "web", Node: "n1", Phase: p,
		})
	}
	assessed := func(digest core.Digest, found ...core.Vulnerability) core.Op {
		return put(t, core.KindAssessment, core.BillID("docker", digest), core.Assessment{
			Format: 1, Driver: "docker", Digest: digest, At: l.now, Vulnerabilities: found,
		})
	}
	bad := core.Vulnerability{
		ID: "CVE-2021-44228", Aliases: []string{"GHSA-jfh8-c2jp-5v3q"}, Package: "log4j-core", Version: "2.14.1",
		Severity: core.AdvisoryCritical, Exploited: true,
	}
	low := core.Vulnerability{ID: "CVE-1-1", Package: "zlib", Severity: core.AdvisoryLow}
	l.write("controller", "service.apply", "", revision(1, "a"), service(1), instance("web-a", 1), instance("web-b", 1),
		instance("web-c", 1))
	agent(phase("web-a", core.InstanceRunning), phase("web-b", core.InstanceRunning))
	l.on(2)
	l.write("local:root", "advisories.import", "", put(t, core.KindAdvisories, "osv", core.AdvisorySource{
		Format: 1, Name: "osv", Contains: "osv", Built: l.now, Imported: l.now, Records: 7,
	}))
	l.write("controller", "advisories.match", "", assessed("a", bad, low))
	l.write("local:root", "vulnerability.accept", "", put(t, core.KindTriage, "x", core.Triage{
		Format: 1, Vulnerability: bad.ID, Status: core.TriageAccepted, Since: l.now, Until: l.now.AddDate(0, 0, 3),
		By: "local:root", Reason: "a day more",
	}))
	l.on(3)
	l.write("controller", "service.apply", "", revision(2, "b"), instance("web-d", 2))
	l.write("controller", "service.switch", "", service(2)) // without a decision yet
	l.write("controller", "advisories.match", "", assessed("b", low))
	agent(phase("web-a", core.InstanceGone))
	l.write("controller", "service.update", "", gone(core.KindInstance, "web-a"), gone(core.KindInstance, "web-b"))
	return l
}

func topicIn(t *testing.T, r *Report, id string) Topic {
	t.Helper()
	for _, topic := range r.Topics {
		if topic.ID == id {
			return topic
		}
	}
	t.Fatalf("there is no table %q", id)
	return Topic{}
}

// The report about a vulnerability lists what had it and what still has it. Its rows can be verified from the records.
func TestPatchReport(t *testing.T) {
	n := newNode(t)
	l := patched(t, n.key)
	about := func(id string) func(*Request) {
		return func(r *Request) { r.Framework, r.Subject, r.From = Patching.ID, id, r.From.AddDate(-50, 0, 0) }
	}
	r := n.build(t, l, about("ghsa-jfh8-c2jp-5v3q"))
	instances := topicIn(t, r, "instances")
	if instances.Count != 3 || instances.Figures[0] != (Figure{"left", 1}) {
		t.Errorf("%+v", instances)
	}
	services := topicIn(t, r, "vulnerabilities")
	if services.Count != 1 || services.Rows[0].Values["until"] == "" ||
		services.Rows[0].Values["vulnerability"] != "CVE-2021-44228" {
		t.Errorf("%+v", services)
	}
	var export bytes.Buffer
	if _, err := audit.Export(t.Context(), &export, l, n.signer); err != nil {
		t.Fatal(err)
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(export.Bytes())), nil }
	result, err := VerifyWith(reopen(t, n.seal(t, r).HTML()), n.trust, open)
	if err != nil || !result.Complete || result.Unfounded != 0 || result.Rows < 5 {
		t.Errorf("%+v, %v", result, err)
	}
	if none := topicIn(t, n.build(t, l, about("CVE-2000-1")), "instances"); none.Count != 0 {
		t.Errorf("%+v", none)
	}
	if unknown := topicIn(t, r, "unknown"); unknown.Count != 0 {
		t.Errorf("%+v", unknown)
	}

	// A change removes the last instance from the tables.
	for i := range r.Topics {
		if topic := &r.Topics[i]; topic.ID == "instances" {
			for j := range topic.Rows {
				topic.Rows[j].Values["until"] = topic.Rows[j].Values["since"]
			}
			topic.Figures[0].Count = 0
		}
	}
	if _, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust); core.CodeOf(err) != core.CodeCorrupt {
		t.Errorf("a report that was changed before it was signed: %v", err)
	}
}

// Machines are in the report, and a machine that was not scanned does not count as clean.
func TestPatchReportOfMachines(t *testing.T) {
	n := newNode(t)
	l := patched(t, n.key)
	machine := func(name string, packages core.Digest) core.Op {
		return put(t, core.KindMachine, name, core.Machine{
			Format: 1, Node: name, System: "Debian 12", Kernel: "6.1.0-30", Packages: packages,
		})
	}
	assessed := func(packages core.Digest, found ...core.Vulnerability) core.Op {
		return put(t, core.KindAssessment, core.BillID(core.MachineBills, packages), core.Assessment{
			Format: 1, Driver: core.MachineBills, Digest: packages, Vulnerabilities: found,
		})
	}
	bad := core.Vulnerability{ID: "CVE-2024-3094", Package: "xz-utils", Version: "5.6.0", Severity: core.AdvisoryCritical}
	l.write("agent:n1", "machine.report", "", machine("n1", "old"), machine("n2", "old"), machine("n3", "other"))
	l.write("controller", "advisories.match", "", assessed("old", bad))
	l.write("agent:n1", "machine.report", "", machine("n1", "new"))
	l.write("controller", "advisories.match", "", assessed("new"))
	r := n.build(t, l, func(r *Request) {
		r.Framework, r.Subject, r.From = Patching.ID, bad.ID, r.From.AddDate(-50, 0, 0)
	})
	machines := topicIn(t, r, "machines")
	if machines.Count != 2 || machines.Figures[0] != (Figure{"machines left", 1}) ||
		machines.Rows[0].Values["package"] != "xz-utils 5.6.0" {
		t.Errorf("%+v", machines)
	}
	if unknown := topicIn(t, r, "unknown"); unknown.Count != 1 || unknown.Rows[0].Values["what"] != "node n3" {
		t.Errorf("%+v", unknown)
	}
	if result, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust); err != nil || result.Unfounded != 0 {
		t.Errorf("%+v, %v", result, err)
	}
}

// Compliance reports have the severe vulnerabilities, with the time for which a service had them.
func TestVulnerabilitiesInComplianceReports(t *testing.T) {
	n := newNode(t)
	r := n.build(t, patched(t, n.key), nil)
	if rows := topicIn(t, r, "vulnerabilities"); rows.Count != 1 ||
		rows.Rows[0].Values["since"] != "2026-01-02T09:00:01Z" || rows.Rows[0].Values["until"] != "2026-01-03T09:00:02Z" {
		t.Errorf("%+v", rows)
	}
	if triage, sources := topicIn(t, r, "triage"), topicIn(t, r, "advisories"); triage.Count != 1 || sources.Count != 1 {
		t.Errorf("%+v %+v", triage, sources)
	}
	if _, err := Verify(reopen(t, n.seal(t, r).HTML()), n.trust); err != nil {
		t.Error(err)
	}
}
