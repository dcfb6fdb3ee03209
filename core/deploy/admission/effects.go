package admission

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Every change says what it does to data and to access: in its plan, or in its result if it has no plan.

// warnOfEffects is the rule that adds the effects of a change to its plan. It refuses nothing.
func warnOfEffects(r state.Reader, p *Proposal) error {
	if p.Kind == KindRollback {
		return nil // it has no plan: see effectsOfRollback
	}

	next := specsAfter{}
	for _, service := range p.Prunes {
		next[service] = &core.Spec{}
	}
	for s := range p.changes {
		if s.Action != core.ActionScale {
			next[s.Name] = s.Spec
		}
	}

	for s := range p.changes {
		if s.Action == core.ActionScale {
			continue
		}
		for _, effect := range effectsOf(r, s.Name, s.Revision, next) {
			p.warn(s.Name, "%s", effect)
		}
	}
	return nil
}

// specsAfter has the next specs of the services that change. That of a deleted service is empty.
type specsAfter map[string]*core.Spec

// effectsOf returns what its next spec does to a service. revision is the number of that spec; 0: it is new.
func effectsOf(r state.Reader, service string, revision int, next specsAfter) []string {
	before, after := servingSpec(r, service), next[service]
	return slices.Concat(
		lostGuards(r, service, next), newCallers(before, after), olderSecrets(before, after),
		lostCopies(service, before, after), newerData(r, service, revision, after))
}

// EffectsOfRollback returns the warnings for the result of a rollback or an abort. The service in r must not have
// changed yet.
func EffectsOfRollback(r state.Reader, service string, revision int) []string {
	goal, exists := state.Revisions.Get(r, core.RevisionID(service, revision))
	if !exists {
		return nil
	}

	return ofService(service, slices.Concat(
		effectsOf(r, service, revision, specsAfter{service: &goal.Spec}),
		reopenedRoutes(servingSpec(r, service), &goal.Spec),
		WarnOfLeftData(r, &core.Declared{Name: service, Spec: goal.Spec})))
}

// EffectsOfDelete returns the warnings for the deletion of services.
func EffectsOfDelete(r state.Reader, services ...string) (warnings []string) {
	next := specsAfter{}
	for _, service := range services {
		next[service] = &core.Spec{}
	}

	for _, service := range services {
		effects := lostGuards(r, service, next)
		for id, vol := range state.Volumes.By(r, state.ByService, service) {
			if vol.Exists() && vol.Source == "" && !isCopy(r, service) {
				effects = append(effects, fmt.Sprintf("volume %s stays on node %s, and a new service with this name gets "+
					"its data; to delete it: `instar volume remove %s`", id, vol.Node, id))
			}
		}
		warnings = append(warnings, ofService(service, effects)...)
	}
	return warnings
}

func ofService(service string, effects []string) []string {
	for i := range effects {
		effects[i] = service + ": " + effects[i]
	}
	return effects
}

// servingSpec returns the spec of a service's active revision, or an empty one.
func servingSpec(r state.Reader, service string) *core.Spec {
	svc, _ := state.Services.Get(r, service)
	active, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	return &active.Spec
}

// lostCopies names the volumes that fewer nodes will have.
func lostCopies(service string, before, after *core.Spec) (effects []string) {
	for _, had := range before.Volumes {
		if v, stays := after.Volume(had.Name); stays && max(v.Copies, 1) < had.Copies {
			effects = append(effects, fmt.Sprintf("volume %s goes from %d copies to %d",
				had.ID(service), had.Copies, max(v.Copies, 1)))
		}
	}
	return effects
}

// newerData says that a stored revision gets data that a later one has had, unless that data is being restored.
func newerData(r state.Reader, service string, revision int, spec *core.Spec) []string {
	svc, _ := state.Services.Get(r, service)
	writer := svc.Active
	if current, is := state.Rollouts.Get(r, state.CurrentRollout(r, service)); is && rollout.HasStartedNew(&current) {
		writer = current.To
	}
	if revision == 0 || revision >= writer {
		return nil
	}

	newer, _ := state.Revisions.Get(r, core.RevisionID(service, writer))
	volumes := rollout.CommonData(service, &newer.Spec, spec)
	if restore, _ := state.VolumeRestores.Get(r, service); restore.IsActive() {
		for _, name := range restore.Volumes {
			volumes = slices.DeleteFunc(volumes, func(id string) bool { return id == core.VolumeID(service, name) })
		}
	}
	if len(volumes) == 0 {
		return nil
	}

	earlier := SnapshotOfSwitch(r, service, revision)
	if earlier != nil {
		*earlier = state.WithLoss(r, *earlier)
	}
	return []string{rollout.DescribeNewerData(state.DeclaredName(r, service), revision, writer, volumes, earlier)}
}

// SnapshotOfSwitch returns the volume snapshot of the latest rollout that has replaced a revision, or nil. Other
// snapshots of that revision lack its last writes, so none of them is a substitute.
func SnapshotOfSwitch(r state.Reader, service string, revision int) *core.VolumeSnapshot {
	var last core.Rollout
	for _, past := range state.Rollouts.By(r, state.ByService, service) {
		if past.From == revision && past.Number > last.Number {
			last = past
		}
	}

	for _, s := range state.VolumeSnapshots.By(r, state.ByService, service) {
		if last.Number != 0 && s.Rollout == last.ID() && s.State == core.VolumeSaved {
			return &s
		}
	}
	return nil
}
