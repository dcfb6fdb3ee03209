package deploy

import (
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// recordedVerbs has the kind of change for verbs of the log. A record with another verb counts if it begins a rollout, so a new
// command needs an entry only if it can change a service without one, or is not an apply or a rollback for policies.
var recordedVerbs = map[string]verb{
	"service.apply": verbApply, "checkpoint.restore": verbReturn,
	"service.scale": verbScale, "service.scale.override": verbScale,
	"service.patch": verbPatch, "patch.roll_out": verbPatch, "environment.remove": verbPatch, verbRepave: verbPatch,
}

// recordedProposal returns the proposal that admission has checked for a record. It has no services if there was none.
func recordedProposal(before, after state.Reader, record *core.Record) *proposal {
	meta := &record.Txn.Meta
	by, listed := recordedVerbs[meta.Verb]
	if by == verbScale && meta.Principal == autoscaler {
		by = verbAuto
	}
	p := &proposal{by: by}
	for _, name := range recordedServices(record) {
		was, _ := state.Services.Get(before, name)
		is, exists := state.Services.Get(after, name)
		begun, stored := state.Rollouts.Get(after, core.RolloutID(name, is.Rollouts))
		switch {
		case !exists || is.Deleting:
		case stored && is.Rollouts > was.Rollouts:
			if begun.Kind == core.RolloutRollback {
				p.by = verbRollback
			} else if !listed {
				p.by = verbApply
			}
			p.addRecorded(before, after, &is, begun.To, core.ActionReturn)
		case !listed: // an abort, or a step of the leader
		case is.Revision != was.Revision:
			p.addRecorded(before, after, &is, is.Revision, core.ActionReturn)
		case meta.Verb == verbRepave:
			p.addRecorded(before, after, &is, is.Active, core.ActionScale)
		case is.Count != was.Count || hasOtherSettings(before, after, name):
			if (by == verbScale || by == verbAuto) && is.Active != is.Revision {
				p.addRecorded(before, after, &is, is.Active, core.ActionScale)
			}
			p.addRecorded(before, after, &is, is.Revision, core.ActionScale)
		}
	}
	if len(p.services) > 0 {
		p.requester = requester{principal: meta.Principal, role: roleOf(before, meta.Principal), reason: meta.Reason}
	}
	return p
}

// recordedServices returns the sorted names of the services whose desired state a record may have changed.
func recordedServices(record *core.Record) (names []string) {
	for i := range record.Txn.Ops {
		switch op := &record.Txn.Ops[i]; {
		case op.Kind == core.KindService, op.Kind == core.KindScaling, op.Kind == core.KindPatching:
			names = append(names, op.ID)
		case record.Txn.Meta.Verb == verbRepave:
			if inst, is := state.Instances.Decode(op); is {
				names = append(names, inst.Service)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasOtherSettings reports whether the scale or patch block of a service has changed.
func hasOtherSettings(before, after state.Reader, service string) bool {
	scaleBefore, patchBefore := state.SettingsOf(before, service)
	scaleAfter, patchAfter := state.SettingsOf(after, service)
	return !reflect.DeepEqual(scaleBefore, scaleAfter) || !reflect.DeepEqual(patchBefore, patchAfter)
}

// addRecorded adds a service with one of its revisions.
func (p *proposal) addRecorded(before, after state.Reader, svc *core.Service, revision int, action core.Action) {
	id := core.RevisionID(svc.Name, revision)
	rev, exists := state.Revisions.Get(after, id)
	if !exists {
		return // no revision serves
	}
	s := proposed{name: svc.Name, action: action, revision: revision, count: svc.Count, spec: &rev.Spec}
	s.scale, s.patch = state.SettingsOf(after, svc.Name)
	if state.Revisions.Seq(before, id) == 0 {
		s.action, s.revision = core.ActionUpdate, 0
	}
	s.served = p.by == verbRollback && rollout.HasServed(rolloutsOf(before, svc.Name), revision)
	p.services = append(p.services, s)
}

// roleOf returns the role of a principal in a state; empty: not known, or one of instar's own loops.
func roleOf(r state.Reader, principal string) core.AccessRole {
	if strings.HasPrefix(principal, "local:") {
		return core.AccessAdmin
	}
	for _, source := range state.Sources.All(r) {
		if source.Principal() == principal {
			return core.AccessDeployer
		}
	}
	var newest core.Token
	for _, token := range state.Tokens.All(r) {
		if token.Principal == principal && !token.Created.Before(newest.Created) {
			newest = token
		}
	}
	return newest.Role
}
