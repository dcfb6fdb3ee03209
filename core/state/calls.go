package state

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// Needs returns the services that instances of a spec call or depend on.
func Needs(spec *core.Spec) []string {
	needs := slices.Clone(spec.DependsOn)
	for _, call := range spec.Calls {
		needs = append(needs, call.Service)
	}
	return needs
}

// Calls has, by service, the services that it needs.
type Calls map[string][]string

// CallsOf returns the calls of all services: of their active and desired revisions, and of one that is warm or
// replaced.
func CallsOf(r Reader) Calls {
	calls := Calls{}
	for name := range Services.All(r) {
		calls[name] = slices.Clone(derivedNeeds.Of(r, name))
	}
	return calls
}

var derivedNeeds = DerivePerService(func(r Reader, svc *core.Service) []string {
	calls := Calls{}
	for _, number := range currentRevisions(r, svc) {
		revision, _ := Revisions.Get(r, core.RevisionID(svc.Name, number))
		calls.Add(svc.Name, &revision.Spec)
	}
	return calls[svc.Name]
})

// Add adds a service with the needs of one of its specs.
func (c Calls) Add(service string, spec *core.Spec) {
	c[service] = slices.Compact(slices.Sorted(slices.Values(append(Needs(spec), c[service]...))))
}

// Reached returns the services that a service needs, directly or through others.
func (c Calls) Reached(service string) map[string]bool {
	reached := map[string]bool{}
	for open := slices.Clone(c[service]); len(open) > 0; open = open[1:] {
		if next := open[0]; !reached[next] {
			reached[next] = true
			open = append(open, c[next]...)
		}
	}
	return reached
}

// CallersFirst sorts the services into groups, each after all groups with its callers. Services that call each other
// are in the same group.
func (c Calls) CallersFirst() (groups [][]string) {
	reached := map[string]map[string]bool{}
	for service := range c {
		reached[service] = c.Reached(service)
	}
	for left := slices.Sorted(maps.Keys(c)); len(left) > 0; {
		var first, later []string
		for _, service := range left {
			if slices.ContainsFunc(left, func(caller string) bool {
				return reached[caller][service] && !reached[service][caller]
			}) {
				later = append(later, service)
			} else {
				first = append(first, service)
			}
		}
		groups, left = append(groups, first), later
	}
	return groups
}

// IsAbsent reports whether a service has served, wants instances, and has no healthy one. isStale names instances whose
// reports do not count; nil: none.
func IsAbsent(r Reader, service string, isStale func(*core.Instance) bool) bool {
	svc, _ := Services.Get(r, service)
	if svc.Active == 0 || svc.Count == 0 || svc.Deleting {
		return false
	}
	standings := StandingsOf(r)
	for _, inst := range Instances.By(r, ByService, service) {
		now, _ := standings.Of(&inst)
		if inst.Desired == core.DesiredRun && now.Healthy && !now.Shutdown && (isStale == nil || !isStale(&inst)) {
			return false
		}
	}
	return true
}
