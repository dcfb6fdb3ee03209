package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// MayCreateSource reports whether a node creates the directory of a volume if it is missing. That is only for a
// project, and only for a directory with which the service has never served.
func MayCreateSource(r Reader, service string, s *core.Spec, v *core.VolumeSpec) bool {
	if s.Project == "" || v.MustExist || !HasLevel(r, core.LevelWhole) {
		return false
	}

	svc, _ := Services.Get(r, service)
	active, _ := Revisions.Get(r, core.RevisionID(service, svc.Active))
	return !slices.ContainsFunc(active.Spec.Volumes, func(had core.VolumeSpec) bool { return had.Source == v.Source })
}

// IsOfOtherGroup reports whether a volume belongs to another project or ensemble than a spec. It is false if one of
// them belongs to none.
func IsOfOtherGroup(vol *core.Volume, s *core.Spec) bool {
	return vol.Group != "" && s.Group() != "" && vol.Group != s.Group()
}

// IsLeftByOtherGroup reports whether a volume is what remains of another project or ensemble, which an earlier change
// has deleted. A group that the same change drops is different: it may only have been renamed.
func IsLeftByOtherGroup(r Reader, vol *core.Volume, s *core.Spec) bool {
	owner, exists := Services.Get(r, vol.Service)
	isDeleted := !exists || owner.Deleting
	return isDeleted && IsOfOtherGroup(vol, s)
}
