package operations

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/planning"
	"github.com/instarhq/instar/core/state"
)

// checkSharedSources refuses a volume whose source overlaps with that of another service, unless both are shared or read-only, and
// the caller may change both services. A source that the service has already stays allowed. Nodes check symbolic links.
func checkSharedSources(r state.Reader, p *proposal) error {
	added := addedSources(r, p)
	if len(added) == 0 {
		return nil
	}
	others := slices.Concat(planning.SourceUsers(r), added)
	for i := range added {
		user := &added[i]
		for j := range others {
			other := &others[j]
			if !planning.ShareFiles(r, user, other) {
				continue
			}
			if !p.mayChange(other.Service) {
				return errForeignSource(p, user, other.ID())
			}
			if user.Volume.IsExclusive() || other.Volume.IsExclusive() {
				return core.Errorf(core.CodeConflict, "the source %s of volume %s overlaps with %s, the source of volume %s",
					user.Volume.Source, user.ID(), other.Volume.Source, other.ID()).WithObject(core.KindService, user.Service).
					WithHint("choose another source, or set shared or read_only in both volumes. To hand the data over, first delete service %s, or remove its volume block",
						other.Service)
			}
		}
		for id, left := range state.Volumes.All(r) { // also those of deleted services
			if left.Exists() && !p.mayChange(left.Service) && state.Services.Seq(r, left.Service) == 0 && core.SourcesOverlap(left.Source, user.Volume.Source) {
				return errForeignSource(p, user, id)
			}
		}
	}
	return nil
}

// addedSources returns the volumes of a proposal with a source that their service does not use in the same way yet.
func addedSources(r state.Reader, p *proposal) (added []planning.SourceUser) {
	for s := range p.changes {
		for _, v := range s.spec.Volumes {
			isSame := func(has core.VolumeSpec) bool {
				return has.Source == v.Source && (has.ReadOnly == v.ReadOnly && has.Shared == v.Shared || has.IsExclusive())
			}
			if v.Source != "" && !slices.ContainsFunc(state.DeclaredSources(r, s.name), isSame) {
				added = append(added, planning.SourceUser{Service: s.name, Volume: v, Spec: s.spec})
			}
		}
	}
	return added
}

// mayChange reports whether the caller has the right to a service.
func (p *proposal) mayChange(service string) bool {
	return p.requester.role != core.AccessDeployer || p.requester.caller.MayChange(service)
}

func errForeignSource(p *proposal, user *planning.SourceUser, other string) error {
	return core.Errorf(core.CodeDenied, "%s may not use the source %s: it overlaps with that of volume %s", p.requester.principal, user.Volume.Source, other).
		WithObject(core.KindService, user.Service).WithHint("choose another source, or ask an operator to apply the service once")
}
