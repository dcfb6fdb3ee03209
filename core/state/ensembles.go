package state

import (
	"cmp"

	"github.com/instarhq/instar/core"
)

// EnsembleOf returns the ensemble of which a service is a member; nil: none. A service that joins or leaves one is a
// member during that rollout. Callers must not change the result.
func EnsembleOf(r Reader, service string) *core.EnsembleSpec {
	if n := len(service); n < 3 || service[n-2] != '-' { // most services need no look at their revisions
		return nil
	}

	svc, _ := Services.Get(r, service)
	for _, number := range []int{cmp.Or(svc.Revision, svc.Revisions), svc.Active} {
		if revision, _ := Revisions.Get(r, core.RevisionID(service, number)); revision.Spec.Ensemble != nil {
			return revision.Spec.Ensemble
		}
	}
	return nil
}

// EnsembleNamed returns the ensemble with a name; nil: no member of it exists.
func EnsembleNamed(r Reader, name string) *core.EnsembleSpec {
	for i := range core.MaxEnsembleSize {
		if e := EnsembleOf(r, core.EnsembleMemberName(name, i+1)); e != nil {
			return e
		}
	}
	return nil
}

// Ensembles returns all ensembles, in the order of their first members.
func Ensembles(r Reader) (all []*core.EnsembleSpec) {
	seen := map[string]bool{}
	for service := range Services.All(r) {
		if e := EnsembleOf(r, service); e != nil && !seen[e.Name] {
			all, seen[e.Name] = append(all, e), true
		}
	}
	return all
}

// EnsembleMember is the current state of a member of an ensemble.
type EnsembleMember struct {
	Service  string
	Node     string        // of its data, or else of its instance; empty: it has none yet
	Instance core.Instance // the one that has started and not ended; zero: none
	Status   Standing      // of Instance
	// Ready and Primary are false for a member that stops, or whose node does not answer.
	Ready, Primary bool
	NotReady       string // why Ready is false
}

// Has reports whether the member is ready, and has a role.
func (m *EnsembleMember) Has(role core.EnsembleRole) bool {
	return m.Ready && m.Primary == (role == core.EnsemblePrimary)
}

// EnsembleMembers returns the state of each member of an ensemble. e may be nil.
func EnsembleMembers(r Reader, e *core.EnsembleSpec) (members []EnsembleMember) {
	for _, service := range e.Members() {
		members = append(members, readEnsembleMember(r, service))
	}
	return members
}

func readEnsembleMember(r Reader, service string) EnsembleMember {
	m, standings := EnsembleMember{Service: service}, StandingsOf(r)
	for _, inst := range Instances.By(r, ByService, service) {
		status, _ := standings.Of(&inst)
		if inst.Run != "" || status.Phase.Over() {
			continue
		}
		m.Node = cmp.Or(m.Node, inst.Node)
		if !inst.Waits {
			m.Instance, m.Status, m.Node = inst, status, inst.Node
		}
	}
	for _, vol := range DesiredVolumes(r, service) {
		m.Node = vol.Node
	}

	m.NotReady = m.whyNotServing(r, standings)
	if m.NotReady != "" {
		return m
	}

	revision, _ := Revisions.Get(r, core.RevisionID(service, m.Instance.Revision))
	m.Ready, m.Primary = m.Status.Ready || revision.Spec.Ensemble == nil, m.Status.Primary
	if !m.Ready {
		m.NotReady = cmp.Or(m.Status.NotReady, "its ready probe has not passed yet")
	}
	return m
}

// whyNotServing says why the results of a member's probes do not count; empty: they do.
func (m *EnsembleMember) whyNotServing(r Reader, standings *Standings) string {
	svc, exists := Services.Get(r, m.Service)
	switch {
	case !exists:
		return "it does not exist"
	case !m.Status.Runs && standings.offline[m.Node] != "":
		return standings.offline[m.Node]
	case m.Instance.ID == "" && svc.Count == 0:
		return "it is scaled to 0"
	case m.Instance.ID == "":
		return "it does not run"
	case m.Instance.Desired != core.DesiredRun || m.Status.Shutdown:
		return "it stops"
	case !m.Status.Healthy:
		return cmp.Or(m.Status.Unhealthy, "it starts")
	}
	return ""
}
