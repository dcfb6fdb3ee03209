package deploy

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// checkSharedSources refuses a volume whose source overlaps with that of another service, unless both are shared or
// read-only, and the caller may change both services. An overlap that exists already stays allowed. Nodes check
// symbolic links.
func checkSharedSources(r state.Reader, p *proposal) error {
	added, kept := proposedSources(r, p)
	if len(added)+len(kept) == 0 {
		return nil
	}
	others := slices.Concat(planning.SourceUsers(r), added)
	for i := range added {
		if err := checkOverlaps(r, p, &added[i], others); err != nil {
			return err
		}
		if err := checkLeftSources(r, p, &added[i]); err != nil {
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
func checkOverlaps(r state.Reader, p *proposal, user *planning.SourceUser, others []planning.SourceUser) error {
	for i := range others {
		other := &others[i]
		switch {
		case !planning.ShareFiles(r, user, other):
		case !p.mayChange(other.Service):
			return errForeignSource(p, user, other.ID())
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

// checkLeftSources refuses a source with data that a service has left which the caller may not change. That service was
// deleted, or declares the source no longer.
func checkLeftSources(r state.Reader, p *proposal, user *planning.SourceUser) error {
	for id, left := range state.Volumes.All(r) {
		if left.Source == "" && left.Adopts != nil {
			left.Source = left.Adopts.Source // the original has an earlier state of its data
		}
		if !left.Exists() || p.mayChange(left.Service) || !core.SourcesOverlap(left.Source, user.Volume.Source) {
			continue
		}
		isDeclared := slices.ContainsFunc(state.DeclaredSources(r, left.Service),
			func(v core.VolumeSpec) bool { return v.Source == left.Source })
		if !isDeclared {
			return errForeignSource(p, user, id)
		}
	}
	return nil
}

// proposedSources returns the volumes of a proposal with a source. kept are those of new revisions that their service
// uses in the same way already.
func proposedSources(r state.Reader, p *proposal) (added, kept []planning.SourceUser) {
	for s := range p.changes {
		for _, v := range s.spec.Volumes {
			isSame := func(has core.VolumeSpec) bool {
				return has.Source == v.Source && (has.ReadOnly == v.ReadOnly && has.Shared == v.Shared || has.IsExclusive())
			}
			user := planning.SourceUser{Service: s.name, Volume: v, Spec: s.spec}
			switch {
			case v.Source == "":
			case !slices.ContainsFunc(state.DeclaredSources(r, s.name), isSame):
				added = append(added, user)
			case isReplacing(*s):
				kept = append(kept, user)
			}
		}
	}
	return added, kept
}

// mayChange reports whether the caller has the right to a service.
func (p *proposal) mayChange(service string) bool {
	return p.requester.role != core.AccessDeployer || p.requester.caller.MayChange(service)
}

func errForeignSource(p *proposal, user *planning.SourceUser, other string) error {
	return core.Errorf(core.CodeDenied, "%s may not use the source %s: it overlaps with that of volume %s",
		p.requester.principal, user.Volume.Source, other).
		WithObject(core.KindService, user.Service).
		WithHint("choose another source, or ask an operator to apply the service once")
}
