package admission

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

// Kind is a kind of change of services, as policies and the rules of admission see it.
type Kind string

// The kinds of changes.
const (
	KindApply     Kind = "apply"
	KindScale     Kind = "scale"
	kindAutoscale Kind = "autoscale"
	KindRollback  Kind = "rollback" // whatever its verb: the rollout says that it is one
	KindDelete    Kind = "delete"   // policies do not see it: it leaves no service to evaluate
	KindReturn    Kind = "return"   // to a checkpoint
	kindPatch     Kind = "patch"    // policies see an apply, but violations that exist already do not refuse it
)

// IsScaling reports whether a change only sets the number of instances.
func (k Kind) IsScaling() bool { return k == KindScale || k == kindAutoscale }

// changeKinds declares the kind of change that a verb makes. A command states only its verb. Admission and replays of
// policies both take the kind from here, so they cannot differ. Any other verb makes an apply, which a replay finds
// only by its rollouts.
var changeKinds = map[core.Verb]Kind{
	core.VerbServiceApply:         KindApply,
	core.VerbEnvironmentCopy:      KindApply,
	core.VerbCheckpointRestore:    KindReturn,
	core.VerbServiceScale:         KindScale,
	core.VerbServiceScaleOverride: KindScale,
	core.VerbServiceScaleObserve:  KindScale,
	core.VerbServicePatch:         kindPatch,
	core.VerbPatchRollOut:         kindPatch,
	core.VerbInstanceRepave:       kindPatch,
	core.VerbEnvironmentRemove:    kindPatch,
}

// Autoscaler is the principal of automatic scaling.
const Autoscaler = "autoscaler"

// KindOf returns the kind of change that a transaction makes.
func KindOf(meta core.Meta) Kind {
	kind := cmp.Or(changeKinds[core.Verb(meta.Verb)], KindApply)
	if kind == KindScale && meta.Principal == Autoscaler {
		return kindAutoscale
	}
	return kind
}

// RecordedChange returns a record as policies have seen it at its admission; nil: it has changed no service. before and
// after are the states around it.
func RecordedChange(before, after state.Reader, record *core.Record) *compliance.Change {
	p := recordedProposal(before, after, record)
	if len(p.Services) == 0 {
		return nil
	}
	return p.change(before, record.Txn.Meta.When())
}

// recordedProposal returns the proposal that admission has checked for a record. It has no services if there was none.
func recordedProposal(before, after state.Reader, record *core.Record) *Proposal {
	meta := &record.Txn.Meta
	_, listed := changeKinds[core.Verb(meta.Verb)]
	p := &Proposal{Kind: KindOf(*meta)}
	for _, name := range recordedServices(record) {
		was, _ := state.Services.Get(before, name)
		is, exists := state.Services.Get(after, name)
		begun, stored := state.Rollouts.Get(after, core.RolloutID(name, is.Rollouts))
		switch {
		case !exists || is.Deleting:
		case stored && is.Rollouts > was.Rollouts:
			if begun.Kind == core.RolloutRollback {
				p.Kind = KindRollback
			}
			p.addRecorded(before, after, &is, begun.To, core.ActionReturn)
		case !listed: // an abort, or a step of the leader
		case is.Revision != was.Revision:
			p.addRecorded(before, after, &is, is.Revision, core.ActionReturn)
		case meta.HasVerb(core.VerbInstanceRepave):
			p.addRecorded(before, after, &is, is.Active, core.ActionScale)
		case is.Count != was.Count || is.IgnoreErrors != was.IgnoreErrors || hasOtherSettings(before, after, name):
			if p.Kind.IsScaling() && is.Active != is.Revision {
				p.addRecorded(before, after, &is, is.Active, core.ActionScale)
			}
			p.addRecorded(before, after, &is, is.Revision, core.ActionScale)
		}
	}
	if len(p.Services) > 0 {
		p.Requester = Requester{principal: meta.Principal, role: roleOf(before, meta.Principal), Reason: meta.Reason}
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
func (p *Proposal) addRecorded(before, after state.Reader, svc *core.Service, revision int, action core.Action) {
	id := core.RevisionID(svc.Name, revision)
	rev, exists := state.Revisions.Get(after, id)
	if !exists {
		return // no revision serves
	}
	s := Proposed{Name: svc.Name, Action: action, Revision: revision, Count: svc.Count, Spec: &rev.Spec}
	s.scale, s.patch = state.SettingsOf(after, svc.Name)
	if state.Revisions.Seq(before, id) == 0 {
		s.Action, s.Revision = core.ActionUpdate, 0
	}
	s.Served = p.Kind == KindRollback && rollout.HasServed(RolloutsOf(before, svc.Name), revision)
	p.Services = append(p.Services, s)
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
