package deploy

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// changeKind is a kind of change of services, as policies and the rules of admission see it.
type changeKind string

const (
	kindApply     changeKind = "apply"
	kindScale     changeKind = "scale"
	kindAutoscale changeKind = "autoscale"
	kindRollback  changeKind = "rollback" // whatever its verb: the rollout says that it is one
	kindDelete    changeKind = "delete"   // policies do not see it: it leaves no service to evaluate
	kindReturn    changeKind = "return"   // to a checkpoint
	kindPatch     changeKind = "patch"    // policies see an apply, but violations that exist already do not refuse it
)

func (k changeKind) isScaling() bool { return k == kindScale || k == kindAutoscale }

// changeKinds declares the kind of change that a verb makes. A command states only its verb. Admission and replays of
// policies both take the kind from here, so they cannot differ. Any other verb makes an apply, which a replay finds
// only by its rollouts.
var changeKinds = map[core.Verb]changeKind{
	core.VerbServiceApply:         kindApply,
	core.VerbEnvironmentCopy:      kindApply,
	core.VerbCheckpointRestore:    kindReturn,
	core.VerbServiceScale:         kindScale,
	core.VerbServiceScaleOverride: kindScale,
	core.VerbServiceScaleObserve:  kindScale,
	core.VerbServicePatch:         kindPatch,
	core.VerbPatchRollOut:         kindPatch,
	core.VerbInstanceRepave:       kindPatch,
	core.VerbEnvironmentRemove:    kindPatch,
}

// Autoscaler is the principal of automatic scaling.
const Autoscaler = "autoscaler"

// kindOf returns the kind of change that a transaction makes.
func kindOf(meta core.Meta) changeKind {
	kind := cmp.Or(changeKinds[core.Verb(meta.Verb)], kindApply)
	if kind == kindScale && meta.Principal == Autoscaler {
		return kindAutoscale
	}
	return kind
}

// RecordedChange returns a record as policies have seen it at its admission; nil: it has changed no service. before and
// after are the states around it.
func RecordedChange(before, after state.Reader, record *core.Record) *compliance.Change {
	p := recordedProposal(before, after, record)
	if len(p.services) == 0 {
		return nil
	}
	return p.change(before, record.Txn.Meta.When())
}

// recordedProposal returns the proposal that admission has checked for a record. It has no services if there was none.
func recordedProposal(before, after state.Reader, record *core.Record) *proposal {
	meta := &record.Txn.Meta
	_, listed := changeKinds[core.Verb(meta.Verb)]
	p := &proposal{kind: kindOf(*meta)}
	for _, name := range recordedServices(record) {
		was, _ := state.Services.Get(before, name)
		is, exists := state.Services.Get(after, name)
		begun, stored := state.Rollouts.Get(after, core.RolloutID(name, is.Rollouts))
		switch {
		case !exists || is.Deleting:
		case stored && is.Rollouts > was.Rollouts:
			if begun.Kind == core.RolloutRollback {
				p.kind = kindRollback
			}
			p.addRecorded(before, after, &is, begun.To, core.ActionReturn)
		case !listed: // an abort, or a step of the leader
		case is.Revision != was.Revision:
			p.addRecorded(before, after, &is, is.Revision, core.ActionReturn)
		case meta.HasVerb(core.VerbInstanceRepave):
			p.addRecorded(before, after, &is, is.Active, core.ActionScale)
		case is.Count != was.Count || is.IgnoreErrors != was.IgnoreErrors || hasOtherSettings(before, after, name):
			if p.kind.isScaling() && is.Active != is.Revision {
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
		case record.Txn.Meta.HasVerb(core.VerbInstanceRepave):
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
	s.served = p.kind == kindRollback && rollout.HasServed(rolloutsOf(before, svc.Name), revision)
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
	for id, token := range state.Tokens.All(r) {
		if token.Principal == principal && state.Tokens.Created(r, id) >= state.Tokens.Created(r, newest.ID) {
			newest = token
		}
	}
	return newest.Role
}
