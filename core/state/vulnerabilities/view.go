package vulnerabilities

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Filter selects the content of a view. Empty: all.
type Filter struct {
	Service string
	ID      string // of a vulnerability, or one of its aliases
	// Only selects services, and leaves out the machines of nodes; nil: all.
	Only func(service string) bool
}

// View returns the vulnerabilities of everything that services run.
func View(r state.Reader, f Filter, now time.Time) core.Vulnerabilities {
	b := &builder{
		Reader: r, filter: f, now: now, deadlines: Deadlines(r), decisions: DecisionsAt(r, now),
		names: map[string]string{}, found: map[string]*core.VulnerabilityView{}, places: map[place]int{},
	}
	newest, _ := state.Matchings.Get(r, core.MatchingObject)
	b.matched = newest.At
	out := core.Vulnerabilities{Artifacts: []core.ArtifactView{}, Sources: []core.AdvisorySource{}, Deadlines: b.deadlines}
	for _, s := range state.Advisories.All(r) {
		out.Sources = append(out.Sources, s)
	}
	for name := range state.Services.All(r) {
		if (f.Service == "" || f.Service == name) && (f.Only == nil || f.Only(name)) {
			out.Artifacts = append(out.Artifacts, derivedRunning.Of(r, name)...)
		}
	}
	if f.Service == "" && f.Only == nil {
		out.Artifacts = append(out.Artifacts, b.machines()...)
	}
	for i := range out.Artifacts {
		b.learnNames(&out.Artifacts[i])
	}
	for i := range out.Artifacts {
		b.artifact(&out.Artifacts[i])
	}
	out.Items = b.items()
	out.Counts = count(&out)
	return out
}

// builder groups findings by vulnerability.
type builder struct {
	state.Reader
	filter    Filter
	now       time.Time
	deadlines core.PatchDeadlines
	decisions Decisions
	matched   time.Time         // time of the last comparison of all artifacts with all advisories
	names     map[string]string // the CVE by other ids in lower case; empty: several CVEs have the id
	found     map[string]*core.VulnerabilityView
	places    map[place]int // index of the rows in a vulnerability's services
}

// place identifies a vulnerable package in a service.
type place struct {
	name, service, node, driver string
	digest                      core.Digest
	pkg, version                string
}

// running returns the artifacts that a service runs: those of instances that have not ended, and that of the serving
// revision, which has no instances while the service is scaled to zero.
func running(r state.Reader, svc *core.Service) []core.ArtifactView {
	instances := map[int][]string{}
	if svc.Active != 0 && !svc.Deleting {
		instances[svc.Active] = nil
	}
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		if status, reported := state.InstanceStatuses.Get(r, id); !reported || !status.Phase.Over() {
			instances[inst.Revision] = append(instances[inst.Revision], id)
		}
	}
	var out []core.ArtifactView
	for number, ids := range instances {
		revision, there := state.Revisions.Get(r, core.RevisionID(svc.Name, number))
		if !there {
			continue
		}
		spec := &revision.Spec
		i := slices.IndexFunc(out, func(a core.ArtifactView) bool {
			return a.Driver == spec.Compute.Driver && a.Digest == spec.Artifact.Digest
		})
		if i < 0 {
			i = len(out)
			out = append(out, core.ArtifactView{
				Service: svc.Name, Driver: spec.Compute.Driver, Digest: spec.Artifact.Digest,
				Source: spec.Artifact.Source, Instances: []string{},
			})
		}
		out[i].Revisions, out[i].Instances = append(out[i].Revisions, number), append(out[i].Instances, ids...)
	}
	for i := range out {
		slices.Sort(out[i].Revisions)
		slices.Sort(out[i].Instances)
	}
	slices.SortFunc(out, func(a, b core.ArtifactView) int { return cmp.Compare(a.Revisions[0], b.Revisions[0]) })
	return out
}

var derivedRunning = state.DerivePerService(running)

// machines returns the installed packages of the nodes' machines, by name.
func (b *builder) machines() []core.ArtifactView {
	var out []core.ArtifactView
	for name, m := range state.Machines.All(b) {
		if node, _ := state.Nodes.Get(b, name); state.IsMachine(b, name) && !node.Scans {
			continue // the artifact of its pool stands for it
		}
		out = append(out, core.ArtifactView{
			Node: name, Revisions: []int{}, Driver: core.MachineBills, Digest: m.Packages, Source: m.System,
			Instances: []string{},
		})
	}
	slices.SortFunc(out, func(a, b core.ArtifactView) int { return strings.Compare(a.Node, b.Node) })
	return out
}

// learnNames records which other ids belong to a CVE, for findings without the CVE.
func (b *builder) learnNames(a *core.ArtifactView) {
	assessment, _ := state.Assessments.Get(b, core.BillID(a.Driver, a.Digest))
	for i := range assessment.Vulnerabilities {
		v := &assessment.Vulnerabilities[i]
		name := v.Name()
		if !core.IsCVE(name) {
			continue
		}
		for _, id := range v.Aliases {
			id = strings.ToLower(id)
			if known, is := b.names[id]; is && known != name {
				b.names[id] = "" // an advisory for several CVEs
			} else {
				b.names[id] = name
			}
		}
	}
}

// artifact adds the findings of an artifact, and whether they are complete.
func (b *builder) artifact(a *core.ArtifactView) {
	from := Artifact{Service: a.Service, Driver: a.Driver, Artifact: core.Artifact{Source: a.Source, Digest: a.Digest}}
	if a.Node == "" {
		from.Revision = a.Revisions[0]
	}
	assessment, assessed := state.Assessments.Get(b, from.id())
	sbom, _ := state.SBOMs.Get(b, from.id())
	a.Packages, a.Unknown = sbom.Packages, unknown(b, &from)
	if !assessed {
		return
	}
	a.Assessed = assessment.At
	if b.matched.After(a.Assessed) {
		a.Assessed = b.matched
	}

	// A set of advisories for Go says nothing about the age of those for Debian.
	a.Data = dataOf(b, slices.Concat(slices.Collect(maps.Values(assessment.Sources))...))
	dates := map[string]time.Time{}
	for kind, names := range assessment.Sources {
		dates[kind] = dataOf(b, names)
	}

	all := inService(b, &from, &assessment)
	a.Open = len(b.decisions.Open(a.Service, all))
	for i := range all {
		b.add(a, &all[i], nil, dates)
	}
	for i := range assessment.NotAffected {
		b.add(a, &assessment.NotAffected[i].Vulnerability, &assessment.NotAffected[i], dates)
	}
}

// add adds a finding to the group of its vulnerability. dates has the dates of the advisories by type of package.
func (b *builder) add(
	a *core.ArtifactView, v *core.Vulnerability, excluded *core.Exclusion, dates map[string]time.Time,
) {
	if b.filter.ID != "" && !v.IsCalled(b.filter.ID) && !strings.EqualFold(b.nameOf(v), b.filter.ID) {
		return
	}
	name := b.nameOf(v)
	item := b.found[name]
	if item == nil {
		item = &core.VulnerabilityView{ID: name, Severity: core.AdvisoryUnknown}
		b.found[name] = item
	}
	noteAlias(item, v.ID)
	for _, id := range v.Aliases {
		noteAlias(item, id)
	}
	if v.Severity.Rank() < item.Severity.Rank() {
		item.Severity = v.Severity
	}
	item.Exploited = item.Exploited || v.Exploited
	row := core.AffectedService{
		Service: a.Service, Node: a.Node, Revisions: a.Revisions, Driver: a.Driver, Digest: a.Digest,
		Package: v.Package, Version: v.Version, Type: v.Type, Fixed: v.Fixed,
		Instances: a.Instances, Since: v.Since, Assessed: a.Assessed, Data: cmp.Or(dates[v.Type], a.Data),
	}
	if excluded != nil {
		row.Status, row.Excluded = core.VulnerabilityNotAffected, excluded
	} else {
		row.Triage = b.decisions.of(v, a.Service)
		row.Status = statusOf(row.Triage)
	}
	if row.Status == core.VulnerabilityOpen {
		row.Due = due(v, &b.deadlines)
	}
	key := place{name, row.Service, row.Node, row.Driver, row.Digest, row.Package, row.Version}
	i, there := b.places[key]
	if !there {
		b.places[key] = len(item.Services)
		item.Services = append(item.Services, row)
		return
	}
	// The same package in another path, or the same vulnerability from another database.
	same := &item.Services[i]
	if order[row.Status] < order[same.Status] {
		same.Status, same.Triage, same.Excluded = row.Status, row.Triage, row.Excluded
	}
	same.Since, same.Due = earlier(same.Since, row.Since), earlier(same.Due, row.Due)
	for _, version := range row.Fixed {
		if !slices.Contains(same.Fixed, version) {
			same.Fixed = append(slices.Clone(same.Fixed), version)
		}
	}
}

func noteAlias(item *core.VulnerabilityView, id string) {
	if !strings.EqualFold(id, item.ID) && !slices.Contains(item.Aliases, id) {
		item.Aliases = append(item.Aliases, id)
	}
}

// nameOf returns the common name of a vulnerability's findings.
func (b *builder) nameOf(v *core.Vulnerability) string {
	name := v.Name()
	if core.IsCVE(name) {
		return name
	}
	if known := b.names[strings.ToLower(v.ID)]; known != "" {
		return known
	}
	return name
}

// order sorts statuses: open vulnerabilities are first.
var order = map[core.VulnerabilityStatus]int{
	core.VulnerabilityOpen: 0, core.VulnerabilityAccepted: 1, core.VulnerabilityNotAffected: 2,
}

func (b *builder) items() []core.VulnerabilityView {
	out := make([]core.VulnerabilityView, 0, len(b.found))
	for _, item := range b.found {
		b.sum(item)
		out = append(out, *item)
	}
	slices.SortFunc(out, func(x, y core.VulnerabilityView) int {
		return cmp.Or(cmp.Compare(order[x.Status], order[y.Status]), -compareFlags(x.Exploited, y.Exploited),
			cmp.Compare(x.Severity.Rank(), y.Severity.Rank()),
			x.Due.Compare(y.Due), strings.Compare(x.ID, y.ID))
	})
	return out
}

func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// sum computes the summary of a vulnerability from its services.
func (b *builder) sum(item *core.VulnerabilityView) {
	slices.Sort(item.Aliases)
	slices.SortFunc(item.Services, func(x, y core.AffectedService) int {
		return cmp.Or(compareFlags(x.Node != "", y.Node != ""), strings.Compare(x.Where(), y.Where()),
			slices.Compare(x.Revisions, y.Revisions), strings.Compare(x.Package, y.Package),
			strings.Compare(x.Version, y.Version))
	})
	item.Status = core.VulnerabilityNotAffected
	running := map[string]bool{}
	for i := range item.Services {
		if s := &item.Services[i]; order[s.Status] < order[item.Status] {
			item.Status = s.Status
		}
	}
	for i := range item.Services {
		s := &item.Services[i]
		if s.Status != item.Status {
			continue // a vulnerability that is open for one service is open, even if it is accepted for another
		}
		item.Since, item.Due = earlier(item.Since, s.Since), earlier(item.Due, s.Due)
		for _, id := range s.Instances {
			running[id] = true
		}
	}
	item.Instances = len(running)
	item.Overdue = !item.Due.IsZero() && !b.now.Before(item.Due)
}

func count(all *core.Vulnerabilities) core.VulnerabilityCounts {
	c := core.VulnerabilityCounts{Severities: map[core.AdvisorySeverity]int{}}
	for _, s := range core.AdvisorySeverities() {
		c.Severities[s] = 0
	}
	for i := range all.Items {
		item := &all.Items[i]
		switch item.Status {
		case core.VulnerabilityAccepted:
			c.Accepted++
			continue
		case core.VulnerabilityNotAffected:
			c.Excluded++
			continue
		}
		c.Severities[item.Severity]++
		if item.Exploited {
			c.Exploited++
		}
		if item.Overdue {
			c.Overdue++
		}
	}
	services := map[string]bool{}
	for i := range all.Artifacts {
		switch a := &all.Artifacts[i]; {
		case len(a.Unknown) == 0:
		case a.Node != "":
			c.UnknownNodes++
		default:
			services[a.Service] = true
		}
	}
	c.Unknown = len(services)
	return c
}
