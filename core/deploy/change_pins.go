package deploy

import (
	"fmt"
	"maps"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// pinCalls decides which revision each service of a change will have, so that all of them call each other's. A service
// gets a new revision if its declaration has changed or if the revisions that it calls are others. If there is an
// earlier revision with the same content and the same pins, the service returns to that one. Calls may form circles.
func pinCalls(r state.Reader, e *environments, set *core.Set, plan *core.Plan) {
	at := map[string]int{}
	for i := range set.Services {
		at[set.Services[i].Name] = i
	}
	chosen := map[string]int{}
	for i := range plan.Services {
		chosen[plan.Services[i].Service] = plan.Services[i].To
	}
	pins := func(i int) map[string]int {
		d, out := &set.Services[i], map[string]int{}
		for _, c := range d.Spec.Calls {
			if environment := e.member[d.Name]; environment != "" && e.member[c.Service] == environment && c.Service != d.Name {
				out[c.Service] = chosen[c.Service]
			}
		}
		return out
	}
	for round, changed := 0, true; changed; round++ {
		changed = false
		for i := range set.Services {
			d, sp := &set.Services[i], &plan.Services[i]
			svc, _ := state.Services.Get(r, d.Name)
			next, wanted := svc.Revisions+1, pins(i)
			if chosen[d.Name] == next || hasPinsOf(r, d.Name, chosen[d.Name], wanted) {
				continue
			}
			if round <= len(set.Services) { // later, another choice could go round in a circle
				next = findPinned(r, d.Name, sp.Digest, wanted, next)
			}
			chosen[d.Name], changed = next, true
		}
	}
	for i := range set.Services {
		d, sp := &set.Services[i], &plan.Services[i]
		d.Spec = d.Spec.WithPins(pins(i))
		changeRevision(r, d, sp, chosen[d.Name])
		switch sp.Action {
		case core.ActionUpdate, core.ActionReturn:
			sp.Diff = append(sp.Diff, diffPins(r, sp.Service, sp.From, &d.Spec)...)
			e.rolls[d.Name] = true
		case core.ActionCreate:
			e.rolls[d.Name] = true
		}
	}
}

// hasPinsOf reports whether a stored revision has exactly these pins.
func hasPinsOf(r state.Reader, service string, revision int, pins map[string]int) bool {
	rev, ok := state.Revisions.Get(r, core.RevisionID(service, revision))
	if !ok {
		return false
	}
	has := map[string]int{}
	for _, c := range rev.Spec.Calls {
		if c.Revision != 0 {
			has[c.Service] = c.Revision
		}
	}
	return maps.Equal(has, pins)
}

// findPinned returns the newest revision with a content and pins, or next if there is none.
func findPinned(r state.Reader, service string, digest core.Digest, pins map[string]int, next int) int {
	found := 0
	for _, rev := range state.Revisions.By(r, state.ByContent, state.ContentKey(service, digest)) {
		if rev.Number > found && hasPinsOf(r, service, rev.Number, pins) {
			found = rev.Number
		}
	}
	if found == 0 {
		return next
	}
	return found
}

// changeRevision plans another revision of a service than that of its declaration alone, because of its pins.
func changeRevision(r state.Reader, d *core.Declared, sp *core.ServicePlan, to int) {
	svc, exists := state.Services.Get(r, d.Name)
	if !exists || to == sp.To {
		return
	}
	sp.To, sp.From, sp.FromCount, sp.Rollout = to, svc.Revision, svc.Count, ""
	sp.Action = core.ActionReturn
	if to > svc.Revisions {
		sp.Action = core.ActionUpdate
	}
	if to == svc.Revision {
		sp.Action, sp.Creates, sp.Replaces = core.ActionNone, 0, nil
		return
	}
	if scaling, scales := state.Scalings.Get(r, d.Name); scales && scaling.Spec.CanBeEmpty() &&
		(d.Scale != nil || !d.NoScale) {
		sp.Count = max(sp.Count, 1) // a revision must run to be verified, and to answer the new revisions of its callers
	}
	sp.Strategy, sp.Canary, sp.Analysis, sp.Tasks = d.Spec.Rollout.Strategy, d.Spec.Rollout.Canary,
		d.Spec.Rollout.Analysis, planning.TaskLines(&d.Spec)
	sp.Replaces, sp.Creates = replacedInstances(r, &svc, to, sp.Count)
}

// diffPins says which other revisions a new revision of a service calls.
func diffPins(r state.Reader, service string, from int, next *core.Spec) (diff []core.Diff) {
	was, _ := state.Revisions.Get(r, core.RevisionID(service, from))
	for _, c := range next.Calls {
		if before := was.Spec.Pin(c.Service); before != c.Revision {
			diff = append(diff, core.Diff{Path: "calls." + c.Service, Old: revisionText(before), New: revisionText(c.Revision)})
		}
	}
	return diff
}

func revisionText(revision int) string {
	if revision == 0 {
		return "the one that serves"
	}
	return fmt.Sprintf("revision %d", revision)
}
