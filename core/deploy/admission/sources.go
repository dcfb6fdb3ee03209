package admission

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// checkSharedSources refuses a volume whose source overlaps with that of another service, unless both are shared or
// read-only, and the caller may change both services. An overlap that exists already stays allowed. Nodes check
// symbolic links.
func checkSharedSources(r state.Reader, p *Proposal) error {
	added, kept := proposedSources(r, p)
	if len(added)+len(kept) == 0 {
		return nil
	}
	others := slices.Concat(planning.SourceUsers(r), added)
	for i := range added {
		if err := checkOverlaps(r, p, &added[i], others); err != nil {
			return err
		}
		if err := CheckLeftSources(r, p, &added[i]); err != nil {
			return err
		}
	}
	for i := range kept { // other constraints can bring a service to a node where the directory is another one's
		apart := slices.DeleteFunc(slices.Clone(others), func(other planning.SourceUser) bool {
			return sharesAlready(r, kept[i], &other)
		})
		if err := checkOverlaps(r, p, &kept[i], apart); err != nil {
			return err
		}
	}
	return nil
}

// sharesAlready reports whether the active or the desired revision of a service has a source, and files of it in common
// with other.
func sharesAlready(r state.Reader, user planning.SourceUser, other *planning.SourceUser) bool {
	svc, _ := state.Services.Get(r, user.Service)
	return slices.ContainsFunc([]int{svc.Active, svc.Revision}, func(number int) bool {
		rev, _ := state.Revisions.Get(r, core.RevisionID(user.Service, number))
		user.Spec = &rev.Spec
		hasSource := slices.ContainsFunc(rev.Spec.Volumes, func(v core.VolumeSpec) bool {
			return v.Source == user.Volume.Source
		})
		return hasSource && planning.ShareFiles(r, &user, other)
	})
}

// checkOverlaps refuses a volume that has files in common with one of others, unless the caller may share them.
func checkOverlaps(r state.Reader, p *Proposal, user *planning.SourceUser, others []planning.SourceUser) error {
	for i := range others {
		other := &others[i]
		switch {
		case !planning.ShareFiles(r, user, other):
		case !p.MayChange(other.Service):
			return ErrForeignSource(p, user, other.ID())
		case user.Volume.IsExclusive() || other.Volume.IsExclusive():
			refusal := core.Errorf(core.CodeConflict, "the source %s of volume %s overlaps with %s, the source of volume %s",
				user.Volume.Source, user.ID(), other.Volume.Source, other.ID()).WithObject(core.KindService, user.Service).
				WithHint("choose another source, or set shared or read_only in both volumes. To hand the data over, "+
					"first delete service %s, or remove its volume block",
					other.Service)
			return ExplainOldUse(r, refusal, other.Service, func(s *core.Spec) bool {
				return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.Source == other.Volume.Source })
			})
		}
	}
	return nil
}

// CheckLeftSources refuses a source with data that a service has left which the caller may not change. That service was
// deleted, or declares the source no longer.
func CheckLeftSources(r state.Reader, p *Proposal, user *planning.SourceUser) error {
	for id, left := range state.Volumes.All(r) {
		if left.Source == "" && left.Adopts != nil {
			left.Source = left.Adopts.Source // the original has an earlier state of its data
		}
		if !left.Exists() || p.MayChange(left.Service) || !core.SourcesOverlap(left.Source, user.Volume.Source) {
			continue
		}
		isDeclared := slices.ContainsFunc(state.DeclaredSources(r, left.Service),
			func(v core.VolumeSpec) bool { return v.Source == left.Source })
		if !isDeclared {
			return ErrForeignSource(p, user, id)
		}
	}
	return nil
}

// proposedSources returns the volumes of a proposal with a source. kept are those of new revisions that their service
// uses in the same way already.
func proposedSources(r state.Reader, p *Proposal) (added, kept []planning.SourceUser) {
	for s := range p.changes {
		for _, v := range s.Spec.Volumes {
			isSame := func(has core.VolumeSpec) bool {
				return has.Source == v.Source && (has.ReadOnly == v.ReadOnly && has.Shared == v.Shared || has.IsExclusive())
			}
			user := planning.SourceUser{Service: s.Name, Volume: v, Spec: s.Spec}
			switch {
			case v.Source == "":
			case !slices.ContainsFunc(state.DeclaredSources(r, s.Name), isSame):
				added = append(added, user)
			case isReplacing(*s):
				kept = append(kept, user)
			}
		}
	}
	return added, kept
}

// MayChange reports whether the caller has the right to a service.
func (p *Proposal) MayChange(service string) bool {
	return p.Requester.role != core.AccessDeployer || p.Requester.caller.MayChange(service)
}

// ErrForeignSource refuses a source that overlaps with that of the volume other, which the caller may not change.
func ErrForeignSource(p *Proposal, user *planning.SourceUser, other string) error {
	return core.Errorf(core.CodeDenied, "%s may not use the source %s: it overlaps with that of volume %s",
		p.Requester.principal, user.Volume.Source, other).
		WithObject(core.KindService, user.Service).
		WithHint("choose another source, or ask an operator to apply the service once")
}

// checkNotAdopted refuses to return to a source that a managed volume has replaced. It lacks all writes since (I11).
func checkNotAdopted(r state.Reader, s *Proposed) error {
	for _, v := range s.Spec.Volumes {
		vol, isReplaced := state.SuccessorOf(r, s.Name, &v)
		if !isReplaced || slices.Contains(servingSpec(r, s.Name).Volumes, v) {
			continue
		}

		return core.Errorf(core.CodeConflict, "service %q would start with outdated data: volume %s has adopted %s at %s",
			s.Name, vol.ID(), v.Source, vol.Adopts.At.UTC().Format(time.DateTime+" UTC")).
			WithObject(core.KindService, s.Name).
			WithHint("apply the version that you want with adopt in place of source. To give up all writes since then, "+
				"first run `instar service scale %s 0 -wait` and `instar volume remove %s`", s.Name, vol.ID())
	}
	return nil
}

// continuesSource reports whether the managed volume next has, or gets, the data of the source in had.
func continuesSource(r state.Reader, service string, had, next *core.VolumeSpec) bool {
	vol, _ := state.Volumes.Get(r, next.ID(service))
	isManaged := vol.IsAdopting() || vol.Exists() && vol.Source == ""
	return next.Source == "" && isManaged && vol.HasOriginal(had.Source)
}
