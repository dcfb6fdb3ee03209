package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// ForEachNamed runs a command for a service, or for each member of an ensemble, and joins the results.
func ForEachNamed(
	r state.Reader, name string, command func(service string) (core.Applied, error),
) (all core.Applied, err error) {
	for i, service := range state.ServicesNamed(r, name) {
		one, err := command(service)
		if err != nil {
			return core.Applied{}, err
		}

		if i == 0 {
			all = one
			continue
		}
		all.Rollouts, all.Warnings = append(all.Rollouts, one.Rollouts...), append(all.Warnings, one.Warnings...)
		if one.Note == "" {
			all.Note = ""
		}
		if one.Revision != all.Revision {
			all.Revision = 0
		}
	}
	return all, nil
}

// RollbackGoal translates the revision of a rollback of name for one of its services, so that all members of an
// ensemble get the same declaration. Their histories can differ; numbers are those of the first member.
func RollbackGoal(r state.Reader, name, service string, to int) (int, error) {
	members := state.ServicesNamed(r, name)
	if len(members) == 1 {
		return to, nil
	}
	if to != 0 {
		return sameRevision(r, members[0], to, service)
	}

	deploys := newestDeploys(r, members)
	if len(deploys) == 0 || slices.ContainsFunc(deploys, func(d core.Rollout) bool { return d.Service == service }) {
		return 0, nil
	}

	// This member has had the new revision before, as after a release that was applied again.
	last := deploys[0]
	svc, _ := state.Services.Get(r, service)
	if deployed, _ := sameRevision(r, last.Service, last.To, service); deployed != svc.Revision || last.From == 0 {
		return svc.Revision, nil
	}
	return sameRevision(r, last.Service, last.From, service)
}

// newestDeploys returns the rollouts of the last apply that has changed one of some services.
func newestDeploys(r state.Reader, services []string) (deploys []core.Rollout) {
	var newest uint64
	for _, service := range services {
		for id, rollout := range state.Rollouts.By(r, state.ByService, service) {
			switch created := state.Rollouts.Created(r, id); {
			case rollout.Kind == core.RolloutRollback:
			case created > newest:
				newest, deploys = created, []core.Rollout{rollout}
			case created == newest:
				deploys = append(deploys, rollout)
			}
		}
	}
	return deploys
}

// sameRevision returns the number that a revision of one member has in another one.
func sameRevision(r state.Reader, of string, number int, in string) (int, error) {
	wanted, exists := state.Revisions.Get(r, core.RevisionID(of, number))
	if !exists || of == in {
		return number, nil // the rollback refuses one that does not exist
	}

	for _, same := range state.Revisions.By(r, state.ByContent, state.ContentKey(in, wanted.Digest)) {
		return same.Number, nil
	}
	return 0, core.Errorf(core.CodeConflict, "%s has no revision that is the same as revision %d of %s", in, number, of).
		WithObject(core.KindService, in).WithHint("apply the earlier declaration")
}
