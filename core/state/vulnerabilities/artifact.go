package vulnerabilities

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Artifact is the artifact of a service's revision.
type Artifact struct {
	Service  string
	Revision int // 0: not stored yet
	Driver   string
	core.Artifact
}

// ArtifactOf returns the artifact of a spec.
func ArtifactOf(service string, revision int, spec *core.Spec) Artifact {
	return Artifact{service, revision, spec.Compute.Driver, spec.Artifact}
}

func (a *Artifact) id() string { return core.BillID(a.Driver, a.Digest) }

// unknown returns the reason why an artifact may have more vulnerabilities; empty: all are known.
func unknown(r state.Reader, a *Artifact) []string {
	if a.Digest == "" && a.Driver == core.MachineBills {
		return []string{"its package manager is not supported, so the installed packages are not known"}
	}
	if a.Digest == "" {
		return []string{"it declares no artifact, so the content is not known"}
	}
	assessment, assessed := state.Assessments.Get(r, a.id())
	sbom, made := state.SBOMs.Get(r, a.id())
	var out []string
	switch {
	case made && sbom.Failure != "":
		out = append(out, "its bill of materials could not be made: "+sbom.Failure)
	case !made && !assessed:
		out = append(out, "it has no bill of materials yet")
	case !assessed, made && assessment.Bill != sbom.Document:
		out = append(out, "it has not been compared with advisories yet")
	}
	for _, why := range append([]string{sbom.Gap()}, assessment.Unknown...) {
		if why != "" && !slices.Contains(out, why) {
			out = append(out, why)
		}
	}
	newest, _ := state.Matchings.Get(r, core.MatchingObject)
	if newest.Failure != "" {
		out = append(out, "newer advisories are not compared with it: "+newest.Failure)
	}
	if !assessed {
		return out
	}
	if len(newest.Advisories) == 0 {
		return append(out, "no advisories to compare it with")
	}
	if newer := Uncompared(r); len(newer) > 0 && newest.Failure == "" {
		out = append(out, "it has not been compared with the newest advisories yet: "+strings.Join(newer, ", "))
	}
	return out
}

// Uncompared returns the names of the advisories that have changed since the last comparison.
func Uncompared(r state.Reader) (names []string) {
	newest, _ := state.Matchings.Get(r, core.MatchingObject)
	for name, source := range state.Advisories.All(r) {
		if source.Digest != "" && newest.Advisories[name] != source.Digest {
			names = append(names, name)
		}
	}
	return names
}

// dataOf returns the latest change in the oldest of some sets of advisories; without names, of all that artifacts were
// compared with. Vulnerabilities that were published later are not known.
func dataOf(r state.Reader, names []string) time.Time {
	if len(names) == 0 {
		newest, _ := state.Matchings.Get(r, core.MatchingObject)
		names = slices.Collect(maps.Keys(newest.Advisories))
	}

	var oldest time.Time
	for _, name := range names {
		if s, there := state.Advisories.Get(r, name); there && s.HasAdvisories() {
			oldest = earlier(oldest, s.Built)
		}
	}
	return oldest
}

// maxBefore is the number of earlier artifacts that are searched for the time since when a service has a vulnerability.
const maxBefore = 20

// inService returns the vulnerabilities of an artifact, with the time since when the service has had them. A new
// artifact with the same vulnerability does not restart that time.
func inService(r state.Reader, a *Artifact, assessment *core.Assessment) []core.Vulnerability {
	out := slices.Clone(assessment.Vulnerabilities)
	if len(out) == 0 {
		return out
	}
	number := a.Revision
	if number == 0 {
		svc, _ := state.Services.Get(r, a.Service)
		number = svc.Revisions + 1
	}
	past := newPast(out)
	seen := map[string]bool{a.id(): true}
	for number--; number > 0 && past.open > 0 && len(seen) <= maxBefore; number-- {
		revision, there := state.Revisions.Get(r, core.RevisionID(a.Service, number))
		id := core.BillID(revision.Spec.Compute.Driver, revision.Spec.Artifact.Digest)
		if !there || seen[id] {
			continue
		}
		seen[id] = true
		before, assessed := state.Assessments.Get(r, id)
		if !assessed {
			break
		}
		past.add(before.Vulnerabilities)
	}
	return out
}

// past searches the vulnerabilities of earlier artifacts, the newest first.
type past struct {
	all    []core.Vulnerability
	byID   map[string][]int // places in all
	rounds int              // number of searched artifacts
	had    []int            // how many of the latest ones have it, without a gap
	open   int              // number of vulnerabilities that all of them have
}

func newPast(all []core.Vulnerability) *past {
	p := &past{all: all, byID: make(map[string][]int, 2*len(all)), had: make([]int, len(all)), open: len(all)}
	for i := range all {
		p.byID[all[i].ID] = append(p.byID[all[i].ID], i)
		for _, alias := range all[i].Aliases {
			p.byID[alias] = append(p.byID[alias], i)
		}
	}
	return p
}

// add searches the next artifact. Vulnerabilities that all artifacts so far have had get its time.
func (p *past) add(before []core.Vulnerability) {
	p.open = 0
	for i := range before {
		was := &before[i]
		same := p.byID[was.ID]
		if same == nil {
			same = p.byID[was.Name()]
		}
		for _, n := range same {
			v := &p.all[n]
			if v.Package != was.Package || p.had[n] < p.rounds {
				continue
			}
			if p.had[n] == p.rounds {
				p.had[n]++
				p.open++
			}
			if was.Since.Before(v.Since) {
				v.Since, v.Raised = was.Since, was.Raised
			}
		}
	}
	p.rounds++
}

// Open returns the vulnerabilities of an artifact that count for its service, and the reasons why there may be more.
// Policies use it.
func Open(r state.Reader, a *Artifact, now time.Time) (open []core.Vulnerability, whyUnknown []string) {
	assessment, _ := state.Assessments.Get(r, a.id())
	return DecisionsAt(r, now).Open(a.Service, inService(r, a, &assessment)), unknown(r, a)
}

// Open leaves out vulnerabilities that are excluded for a service, and combines those with several ids.
func (d Decisions) Open(service string, all []core.Vulnerability) []core.Vulnerability {
	var out []core.Vulnerability
	places := map[[2]string]int{}
	for i := range all {
		v := &all[i]
		if d.of(v, service) != nil {
			continue
		}
		key := [2]string{v.Name(), v.Package}
		at, twice := places[key]
		if !twice {
			places[key] = len(out)
			out = append(out, *v)
			continue
		}
		if o := &out[at]; v.Severity.Rank() < o.Severity.Rank() {
			o.Severity = v.Severity
		}
		out[at].Exploited = out[at].Exploited || v.Exploited
	}
	return out
}

// Blocked returns the vulnerabilities for which an artifact was replaced. No change may deploy such an artifact for the
// service again. Vulnerabilities that were accepted for the service, or withdrawn from the advisories, do not count.
func Blocked(r state.Reader, a *Artifact, now time.Time) []string {
	block, is := state.Blocked.Get(r, a.id())
	if !is {
		return nil
	}
	assessment, assessed := state.Assessments.Get(r, a.id())
	decisions, allKnown := DecisionsAt(r, now), assessed && len(assessment.Unknown) == 0
	return slices.DeleteFunc(slices.Clone(block.Vulnerabilities), func(id string) bool {
		has := false
		for i := range assessment.Vulnerabilities {
			if v := &assessment.Vulnerabilities[i]; v.IsCalled(id) {
				if decisions.of(v, a.Service) == nil {
					return false
				}
				has = true
			}
		}
		return has || allKnown || decisions.of(&core.Vulnerability{ID: id}, a.Service) != nil
	})
}
