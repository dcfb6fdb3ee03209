package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// exposure keeps track of the vulnerabilities of services and instances. Verify can compute each row again from the
// records that it cites, because these records are about one service or instance only.
type exposure struct {
	services    map[string]*activeRevision
	revisions   map[string]revisionArtifact    // by RevisionID
	assessments map[string]*artifactFindings   // by BillID
	instances   map[string]*runningInstance    // only for a report about one vulnerability
	machines    map[string]*nodeMachine        // by node, only for such a report
	open        map[string]map[string]*openRow // by service and vulnerability
}

// activeRevision is the active revision of a service, and the record that has activated it.
type activeRevision struct {
	active int
	seq    uint64
}

// revisionArtifact is the artifact of a revision, and the record that has created the revision.
type revisionArtifact struct {
	bill, source string
	seq          uint64
}

// artifactFindings are the vulnerabilities of an artifact, and the newest record about them.
type artifactFindings struct {
	found   map[string]finding // by the vulnerability's name
	unknown []string           // why there may be others
	seq     uint64
}

// endReason says how a vulnerability ends that the artifact is not known to have; empty: it is gone.
func (a *artifactFindings) endReason() string {
	if len(a.unknown) > 0 {
		return "not found any more, but not all of the content is known"
	}
	return ""
}

type finding struct {
	values map[string]string
	seq    uint64   // the first record that has it
	ids    []string // all its ids in the newest record
}

// runningInstance is an existing instance, and the record that has created it.
type runningInstance struct {
	core.Instance
	seq uint64
	has *openRow
}

// openRow is the row of a vulnerability that has not ended.
type openRow struct {
	row Row
	at  time.Time
	seq uint64 // of the record that has started it
}

func newExposure() exposure {
	return exposure{
		map[string]*activeRevision{},
		map[string]revisionArtifact{},
		map[string]*artifactFindings{},
		map[string]*runningInstance{},
		map[string]*nodeMachine{},
		map[string]map[string]*openRow{},
	}
}

// isListed reports whether the report lists a vulnerability: the one that it is about, or else all severe ones.
func (c *collector) isListed(v *core.Vulnerability) bool {
	if c.subject != "" {
		// An advisory for several CVEs is an alias of each, so a finding with a CVE must name the subject itself.
		return v.IsCalled(c.subject) || !core.IsCVE(v.Name()) && c.isSubject(v.ID)
	}
	return v.Exploited || v.Severity.IsAtLeast(core.AdvisoryHigh)
}

// isSubject reports whether an id is one of the vulnerability that the report is about.
func (c *collector) isSubject(id string) bool {
	subject := core.Vulnerability{ID: c.subject, Aliases: c.aliases}
	return subject.IsCalled(id)
}

// addAliases notes the other ids of a finding that names the subject.
func (c *collector) addAliases(v *core.Vulnerability) {
	if c.subject == "" || !v.IsCalled(c.subject) {
		return
	}
	for _, id := range idsOf(v) {
		if at, known := slices.BinarySearch(c.foundAliases, id); !known && !strings.EqualFold(id, c.subject) {
			c.foundAliases = slices.Insert(c.foundAliases, at, id)
		}
	}
}

func idsOf(v *core.Vulnerability) []string { return append([]string{v.ID}, v.Aliases...) }

func (e entry) readService() {
	s, written := read[core.Service](e)
	if !written {
		for name := range e.c.exposed.open[e.op.ID] {
			e.endVulnerability(e.op.ID, name, "the service was deleted", e.rec.Seq)
		}
		delete(e.c.exposed.services, e.op.ID)
		return
	}
	if was := e.c.exposed.services[s.Name]; was == nil || was.active != s.Active {
		e.c.exposed.services[s.Name] = &activeRevision{s.Active, e.rec.Seq}
		e.compareService(s.Name)
	}
}

func (e entry) readRevision() {
	r, written := read[core.Revision](e)
	if !written {
		delete(e.c.exposed.revisions, e.op.ID)
		return
	}
	e.c.exposed.revisions[e.op.ID] = revisionArtifact{
		core.BillID(r.Spec.Compute.Driver, r.Spec.Artifact.Digest), r.Spec.Artifact.Source, e.rec.Seq,
	}
	if s := e.c.exposed.services[r.Service]; s != nil && s.active == r.Number { // the same record has written the service
		e.compareService(r.Service)
	}
}

func (e entry) readAssessment() {
	a, written := read[core.Assessment](e)
	if !written {
		return // without an assessment, the vulnerabilities stay open
	}
	known := e.c.exposed.assessments[e.op.ID]
	if known == nil {
		known = &artifactFindings{found: map[string]finding{}}
		e.c.exposed.assessments[e.op.ID] = known
	}
	before := known.found
	known.found, known.unknown, known.seq = map[string]finding{}, a.Unknown, e.rec.Seq
	for i := range a.Vulnerabilities {
		v := &a.Vulnerabilities[i]
		if !e.c.isListed(v) {
			continue
		}
		e.c.addAliases(v)
		name := v.Name()
		f, twice := known.found[name]
		if was, had := before[name]; had {
			f.values, f.seq = was.values, was.seq
		} else if !twice {
			f.values, f.seq = findingValues(v), e.rec.Seq
		}
		f.ids = append(f.ids, idsOf(v)...)
		known.found[name] = f
	}
	for name := range e.c.exposed.services {
		if e.activeBill(name) == e.op.ID {
			e.compareService(name)
		}
	}
	for id, inst := range e.c.exposed.instances {
		if e.c.exposed.revisions[core.RevisionID(inst.Service, inst.Revision)].bill == e.op.ID {
			e.compareInstance(id)
		}
	}
	for node, h := range e.c.exposed.machines {
		if h.bill == e.op.ID {
			e.compareMachine(node)
		}
	}
}

func findingValues(v *core.Vulnerability) map[string]string {
	out := map[string]string{
		"vulnerability": v.Name(), "severity": string(v.Severity), "package": v.Package + " " + v.Version,
		"fixed": strings.Join(v.Fixed, ", "),
	}
	if v.Exploited {
		out["exploited"] = "yes"
	}
	return out
}

// activeBill returns the id of the bill of materials of the active revision of a service.
func (e entry) activeBill(service string) string {
	s := e.c.exposed.services[service]
	return e.c.exposed.revisions[core.RevisionID(service, s.active)].bill
}

// compareService starts and ends rows after the revision of a service or the findings for it have changed. An artifact
// without an assessment ends no rows, because it may have the same vulnerabilities.
func (e entry) compareService(service string) {
	s := e.c.exposed.services[service]
	revision, there := e.c.exposed.revisions[core.RevisionID(service, s.active)]
	known := e.c.exposed.assessments[revision.bill]
	if !there || known == nil {
		return
	}
	open := e.c.exposed.open[service]
	if open == nil {
		open = map[string]*openRow{}
		e.c.exposed.open[service] = open
	}
	renameRows(open, known, s.seq, revision.seq, known.seq)
	for name, f := range known.found {
		if open[name] != nil {
			continue
		}
		values := map[string]string{"service": service, "artifact": revision.source}
		for key, value := range f.values {
			values[key] = value
		}
		open[name] = e.startRow(service+"/"+name, values, s.seq, revision.seq, f.seq)
	}
	for name := range open {
		if _, still := known.found[name]; !still {
			e.endVulnerability(service, name, known.endReason(), s.seq, revision.seq, known.seq)
		}
	}
}

// renameRows continues the rows of vulnerabilities that have got another name, such as a GHSA advisory its CVE. If the
// new name has a row already, the row that has started first stays. records show the new name.
func renameRows(open map[string]*openRow, known *artifactFindings, records ...uint64) {
	names := slices.Sorted(maps.Keys(known.found))
	for _, old := range slices.Sorted(maps.Keys(open)) {
		if _, still := known.found[old]; still {
			continue
		}
		at := slices.IndexFunc(names, func(name string) bool { return slices.Contains(known.found[name].ids, old) })
		if at < 0 {
			continue
		}
		had, name := open[old], names[at]
		delete(open, old)
		if other := open[name]; other == nil || had.seq <= other.seq {
			had.row.Values["vulnerability"], had.row.Records = name, append(had.row.Records, records...)
			open[name] = had
		}
	}
}

func (e entry) startRow(id string, values map[string]string, records ...uint64) *openRow {
	at := e.rec.Txn.Meta.Time
	values["since"] = stamp(e.rec.Txn.Meta.When())
	return &openRow{Row{ID: fmt.Sprintf("%s@%d", id, e.rec.Seq), Records: records, Values: values}, at, e.rec.Seq}
}

// endVulnerability adds the row of a vulnerability that a service no longer has.
func (e entry) endVulnerability(service, name, how string, records ...uint64) {
	had := e.c.exposed.open[service][name]
	delete(e.c.exposed.open[service], name)
	e.c.addExposure("vulnerabilities", had, e.rec.Txn.Meta, how, records)
}

// addExposure adds the row of a vulnerability that existed until a record; zero: it still exists.
func (c *collector) addExposure(topic string, had *openRow, till core.Meta, how string, records []uint64) {
	if !till.Time.IsZero() && till.Time.Before(c.from) || c.samples[topic] == nil {
		return
	}
	row := had.row
	row.Records = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(row.Records), records...))))
	if !till.Time.IsZero() {
		row.Values["until"] = stamp(till.When())
	}
	row.Values["how"] = how
	row.Values = trim(row.Values)
	c.samples[topic].add(row)
}

// readInstance keeps track of instances for a report about one vulnerability.
func (e entry) readInstance() {
	if e.c.subject == "" {
		return
	}
	if e.op.Delete {
		e.endInstance("gone")
		delete(e.c.exposed.instances, e.op.ID)
		return
	}
	if e.c.exposed.instances[e.op.ID] != nil {
		return // the revision of an instance never changes
	}
	inst, _ := read[core.Instance](e)
	e.c.exposed.instances[e.op.ID] = &runningInstance{Instance: inst, seq: e.rec.Seq}
	e.compareInstance(e.op.ID)
}

func (e entry) readInstanceStatus() {
	if e.op.Delete || e.c.exposed.instances[e.op.ID] == nil {
		return
	}
	if s, _ := read[core.InstanceStatus](e); s.Phase.Over() {
		e.endInstance(s.Phase.String())
		delete(e.c.exposed.instances, e.op.ID)
	}
}

// endInstance adds the row of an instance that has ended.
func (e entry) endInstance(how string) {
	if inst := e.c.exposed.instances[e.op.ID]; inst != nil && inst.has != nil {
		e.c.addExposure("instances", inst.has, e.rec.Txn.Meta, how, []uint64{e.rec.Seq})
	}
}

func (e entry) compareInstance(id string) {
	inst := e.c.exposed.instances[id]
	revision := e.c.exposed.revisions[core.RevisionID(inst.Service, inst.Revision)]
	known := e.c.exposed.assessments[revision.bill]
	if known == nil {
		return
	}
	if len(known.found) == 0 {
		if inst.has != nil {
			e.c.addExposure("instances", inst.has, e.rec.Txn.Meta, "the advisories took it back", []uint64{known.seq})
			inst.has = nil
		}
		return
	}
	if inst.has != nil {
		return
	}
	records := []uint64{revision.seq, inst.seq}
	for _, f := range known.found {
		records = append(records, f.seq)
	}
	inst.has = e.startRow(id, map[string]string{
		"instance": id, "service": inst.Service, "revision": fmt.Sprint(inst.Revision), "node": inst.Node,
		"artifact": revision.source, "made": stamp(inst.Created),
	}, records...)
}

// finishExposure adds the rows of vulnerabilities that have not ended.
func (c *collector) finishExposure() {
	for _, open := range c.exposed.open {
		for _, had := range open {
			c.addExposure("vulnerabilities", had, core.Meta{}, "", nil)
		}
	}
	for _, inst := range c.exposed.instances {
		if inst.has != nil {
			c.addExposure("instances", inst.has, core.Meta{}, "", nil)
		}
	}
	for _, h := range c.exposed.machines {
		if h.has != nil {
			c.addExposure("machines", h.has, core.Meta{}, "", nil)
		}
	}
	c.addUnknown()
	c.exposed = newExposure()
}

// addAdvisories updates the row of a set of advisories.
func (e entry) addAdvisories() {
	s, written := read[core.AdvisorySource](e)
	if !written {
		e.endRow("advisories", e.op.ID, map[string]string{"until": stamp(e.rec.Txn.Meta.When())})
		return
	}
	values := map[string]string{
		"name": s.Name, "contains": s.Contains, "built": stamp(s.Built), "imported": stamp(s.Imported),
		"records": fmt.Sprint(s.Records), "by": s.By, "failure": s.Failure,
	}
	if s.Unreadable > 0 {
		values["unreadable"] = fmt.Sprint(s.Unreadable)
	}
	e.updateRow("advisories", e.op.ID, e.rec.Txn.Meta.Time, time.Time{}, values)
}

func (e entry) addTriage() {
	t, written := read[core.Triage](e)
	if !written {
		e.endRow("triage", e.op.ID, map[string]string{"ended": stamp(e.rec.Txn.Meta.When())})
		return
	}
	if e.c.subject != "" && !e.c.isSubject(t.Vulnerability) {
		return
	}
	service := t.Service
	if service == "" {
		service = "all"
	}
	e.updateRow("triage", e.op.ID, t.Since, t.Until, map[string]string{
		"vulnerability": t.Vulnerability, "service": service, "package": t.Package,
		"decision": strings.ReplaceAll(string(t.Status), "_", " "), "by": t.By, "why": t.Reason,
		"until": stamp(t.Until),
	})
}
