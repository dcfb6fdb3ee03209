package deploy

import (
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// A change of one service of an environment also changes others: it ends their rollouts, or gives them new revisions. That needs the
// right to them (I12).

// foreignMembers returns the services in the environment of a service that a caller may not change.
func foreignMembers(r state.Reader, caller identity.Caller, service string) []string {
	if caller.Role != core.AccessDeployer {
		return nil
	}
	return slices.DeleteFunc(membersWith(r, service), func(member string) bool {
		return member == service || mayChangeOrOwns(r, caller, member)
	})
}

// membersWith returns the services of the environment that has a service; none: it is in no environment.
func membersWith(r state.Reader, service string) []string {
	for _, is := range state.Environments.All(r) {
		if slices.Contains(is.Services, service) {
			return slices.Clone(is.Services)
		}
	}
	return nil
}

// jointRollout returns the rollout of a service that still switches or rolls back together with its environment.
func jointRollout(r state.Reader, service string) (core.Rollout, bool) {
	svc, _ := state.Services.Get(r, service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	return newest, newest.Environment != nil && newest.Phase < core.RolloutRetiring
}

// mayEndRollout refuses to end the rollout of a service if that of another one, which the caller may not change, would end with it.
func mayEndRollout(r state.Reader, caller identity.Caller, service string) error {
	own, isJoint := jointRollout(r, service)
	if !isJoint {
		return nil
	}
	for _, member := range foreignMembers(r, caller, service) {
		if other, isOpen := jointRollout(r, member); isOpen && other.Environment.ID() == own.Environment.ID() {
			return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose rollout %s would end together with %s",
				caller.Principal, member, other.ID(), own.ID()).WithObject(core.KindService, member).
				WithHint("an administrator can give you a token that names all services of environment %s", own.Environment.Name)
		}
	}
	return nil
}

// CheckMayPatch refuses to patch a service if one that the caller may not change calls it in their environment, directly or through others.
// The patch would give that one a new revision.
func CheckMayPatch(r state.Reader, caller identity.Caller, service string) error {
	foreign, members := foreignMembers(r, caller, service), membersWith(r, service)
	for changed := []string{service}; len(foreign) > 0 && len(changed) > 0; changed = changed[1:] {
		called := changed[0]
		members = slices.DeleteFunc(members, func(member string) bool { return member == called })
		for _, member := range members {
			svc, _ := state.Services.Get(r, member)
			rev, _ := state.Revisions.Get(r, core.RevisionID(member, svc.Revision))
			if !slices.ContainsFunc(rev.Spec.Calls, func(call core.Call) bool { return call.Service == called }) {
				continue
			}
			if slices.Contains(foreign, member) {
				return core.Errorf(core.CodeDenied, "%s may not change the service %q, which gets a new revision when %q is patched",
					caller.Principal, member, service).WithObject(core.KindService, member).
					WithHint("an administrator can give you a token that names all services of their environment")
			}
			changed = append(changed, member)
		}
	}
	return nil
}

// checkSideEffects refuses a new revision that would join or end the rollout of a service which the caller may not change, and automatic
// patches that would give such a service new revisions.
func checkSideEffects(r state.Reader, p *proposal) error {
	caller := p.requester.caller
	for s := range p.changes {
		if s.patch != nil && !reflect.DeepEqual(s.patch, patchSpec(r, s.name)) {
			if err := CheckMayPatch(r, caller, s.name); err != nil {
				return err
			}
		}
		if !isReplacing(*s) || p.kind == kindRollback {
			continue
		}
		for _, member := range foreignMembers(r, caller, s.name) {
			if other, isOpen := jointRollout(r, member); isOpen {
				return core.Errorf(core.CodeConflict, "a new revision of service %q would join or end rollout %s, and %s may not change the service %q",
					s.name, other.ID(), caller.Principal, member).WithObject(core.KindService, s.name).
					WithHint("apply it again when that rollout has ended")
			}
		}
	}
	return nil
}
