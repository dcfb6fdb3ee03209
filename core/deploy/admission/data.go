package admission

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A service that had data never starts without it, unless its declaration says so (invariant I11). The declaration is
// the only consent that a command with -yes, a Git source and Terraform can all give.

// leftData is data that a service would not find after a change.
type leftData struct {
	entry  string // of start_without, which accepts that
	what   string // completes "the service would start without …"
	remedy string // how to keep the data
}

// checkDataKept refuses a change after which a service would start without its data. A rollback and a return to a
// checkpoint name a revision, and with it the volumes. They are refused only if one of these was renamed.
func checkDataKept(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		if err := checkNotRenamed(r, s); err != nil {
			return err
		}
		if err := checkNotAdopted(r, s); err != nil {
			return err
		}
		if p.Kind != KindApply || s.Action == core.ActionScale || slices.Contains(s.startWithout, core.WithoutAny) {
			continue
		}
		for _, left := range slices.Concat(dataLeftBy(r, s.Name, s.Spec), dataOfPredecessors(r, p, s)) {
			if !slices.Contains(s.startWithout, left.entry) {
				return core.Errorf(core.CodeConflict, "service %q would start without %s", s.Name, left.what).
					WithObject(core.KindService, s.Name).
					WithHint("%s. If that is what you want, add to the service: start_without = [%q]", left.remedy, left.entry)
			}
		}
	}
	return nil
}

// checkNotRenamed refuses to start instances with a volume whose data has another name now.
func checkNotRenamed(r state.Reader, s *Proposed) error {
	for _, v := range s.Spec.Volumes {
		vol, _ := state.Volumes.Get(r, v.ID(s.Name))
		if vol.RenamedTo != "" && v.Source == "" && s.Count > 0 {
			return core.Errorf(core.CodeConflict, "service %q would start without its data: volume %s was renamed to %s",
				s.Name, vol.ID(), vol.RenamedTo).
				WithObject(core.KindService, s.Name).
				WithHint("apply the declaration with the new name, or rename it back: `instar volume rename %s %s`. "+
					"To start empty: `instar volume remove %s`",
					vol.RenamedTo, vol.ID(), vol.ID())
		}
	}
	return nil
}

// WarnOfLeftData returns a sentence for each volume that a service does not find any more with a spec, and for each
// other service of which it may be the successor.
func WarnOfLeftData(r state.Reader, d *core.Declared) (warnings []string) {
	for _, left := range dataLeftBy(r, d.Name, &d.Spec) {
		warnings = append(warnings, "it starts without "+left.what+"; nothing is deleted")
	}
	for _, vol := range similarVolumes(r, d.Name, &d.Spec) {
		svc, _ := state.Services.Get(r, vol.Service)
		revision, _ := state.Revisions.Get(r, core.RevisionID(vol.Service, svc.Active))
		runsTheSame := svc.Active != 0 && revision.Spec.Artifact.Source == d.Spec.Artifact.Source
		if runsTheSame && !state.IsOfOtherGroup(&vol, &d.Spec) {
			left := predecessorData(d.Name, &vol)
			warnings = append(warnings, "it starts without "+left.what+"; "+left.remedy)
		}
	}
	return warnings
}

// dataLeftBy returns the data of a service that it would not find with the next spec. It omits what the desired
// revision has left already, because that was accepted.
func dataLeftBy(r state.Reader, service string, next *core.Spec) (left []leftData) {
	svc, _ := state.Services.Get(r, service)
	desired, isDesired := state.Revisions.Get(r, core.RevisionID(service, svc.Revision))
	for _, had := range VolumesWithData(r, &svc, service, next) {
		lost, is := compareVolume(r, service, &had, next)
		if isDesired && is {
			accepted, _ := compareVolume(r, service, &had, &desired.Spec)
			is = accepted != lost
		}
		if is {
			left = append(left, lost)
		}
	}
	return left
}

// VolumesWithData returns the volumes to which a service has written: those of its active revision. A service that has
// not served yet has those of a deleted one with its name, if it declares a new volume or another source instead of
// them.
func VolumesWithData(r state.Reader, svc *core.Service, service string, next *core.Spec) (had []core.VolumeSpec) {
	if active, serves := state.Revisions.Get(r, core.RevisionID(service, svc.Active)); serves {
		return slices.DeleteFunc(slices.Clone(active.Spec.Volumes), func(v core.VolumeSpec) bool {
			vol, _ := state.Volumes.Get(r, v.ID(service))
			return v.ReadOnly || v.StaysOnNode() && !vol.Exists()
		})
	}
	for _, vol := range state.Volumes.By(r, state.ByService, service) {
		if vol.IsAdopting() && vol.Source == "" {
			continue // its original has the data
		}
		if vol.Exists() && state.IsInherited(r, &vol) {
			had = append(had, core.VolumeSpec{Name: vol.Name, Path: vol.Path, Source: vol.Source})
		}
	}
	isNew := func(v core.VolumeSpec) bool {
		return !v.ReadOnly && !slices.ContainsFunc(had, func(h core.VolumeSpec) bool { return IsSameData(&h, &v) })
	}
	if slices.ContainsFunc(next.Volumes, isNew) {
		return had
	}
	// the others were left earlier; these may have another path
	return slices.DeleteFunc(had, func(h core.VolumeSpec) bool {
		return !slices.ContainsFunc(next.Volumes, func(v core.VolumeSpec) bool { return IsSameData(&h, &v) })
	})
}

// IsSameData reports whether two declarations of a volume lead to the same data.
func IsSameData(a, b *core.VolumeSpec) bool {
	return a.Source == b.Source && (a.Source != "" || a.Name == b.Name && a.From == b.From)
}

// compareVolume reports whether a service would not find a volume with the next spec, and what it can do.
func compareVolume(r state.Reader, service string, had *core.VolumeSpec, next *core.Spec) (leftData, bool) {
	id := had.ID(service)
	moved := ""
	for _, v := range next.Volumes {
		successor, _ := state.SuccessorOf(r, service, &v) // the node mounts it in place of that source
		isKept := IsSameData(had, &v) || successor.ID() == id || continuesSource(r, service, had, &v)
		if isKept && (v.Path == had.Path || had.Path == "") {
			return leftData{}, false
		}
		if isKept {
			moved = v.Path
		}
	}
	switch {
	case moved != "":
		return leftData{
			core.WithoutPath + had.Path, fmt.Sprintf("data at the path %q: volume %s moves to %q", had.Path, id, moved),
			"keep the path, or make sure that the program uses the new one",
		}, true
	case had.Source != "":
		return leftData{
			core.WithoutSource + had.Source, fmt.Sprintf("the data in %s, the source of volume %s", had.Source, id),
			fmt.Sprintf("keep the source, or copy its data into a managed volume with adopt = %q", had.Source),
		}, true
	}
	left := leftData{
		core.WithoutVolume + id, "the data of volume " + id, "to keep the data, keep the volume block as it was",
	}
	for _, v := range next.Volumes {
		if vol, _ := state.Volumes.Get(r, v.ID(service)); v.Source == "" && had.From == "" &&
			(!vol.Exists() || v.Path == had.Path) {
			left.remedy = fmt.Sprintf(
				"to keep the data, keep the name, or run `instar service scale %s 0` and `instar volume rename %s %s` first",
				service, id, v.ID(service))
		}
	}
	return left, true
}

// dataOfPredecessors returns the data of services that a new one seems to replace under another name: they have a
// similar volume, and are deleted or dropped, or lose a route or a caller to the new one.
func dataOfPredecessors(r state.Reader, p *Proposal, s *Proposed) (left []leftData) {
	for _, vol := range similarVolumes(r, s.Name, s.Spec) {
		svc, exists := state.Services.Get(r, vol.Service)
		isDeclared := slices.ContainsFunc(p.Services, func(other Proposed) bool { return other.Name == vol.Service })
		isGone := svc.Deleting || !isDeclared && (!exists || isOwnerDropped(r, p, s, &vol))
		if p.MayChange(vol.Service) && !state.IsLeftByOtherGroup(r, &vol, s.Spec) && (isGone || takesOver(r, p, s, &svc)) {
			left = append(left, predecessorData(s.Name, &vol))
		}
	}
	return left
}

// isOwnerDropped reports whether the files that declare the new service s do not have the owner of a volume any more.
// Compose files, whose volumes all have an original, declare their whole project, also if they prune nothing.
func isOwnerDropped(r state.Reader, p *Proposal, s *Proposed, vol *core.Volume) bool {
	if p.isPruned(r, vol.Service) {
		return true
	}

	isSibling := s.Spec.Project != "" && servingSpec(r, vol.Service).Project == s.Spec.Project
	return isSibling && s.adopt[vol.Name] != ""
}

func predecessorData(service string, vol *core.Volume) leftData {
	return leftData{
		core.WithoutVolume + vol.ID(), "the data of volume " + vol.ID(),
		fmt.Sprintf("if service %s is renamed, stop it and run `instar volume rename %s %s` first",
			vol.Service, vol.ID(), core.VolumeID(service, vol.Name)),
	}
}

// similarVolumes returns the volumes of other services that have the name and the path of an empty volume of a new
// service. A copy has data of its own, which is deleted with it, so it neither follows nor precedes another service.
func similarVolumes(r state.Reader, service string, spec *core.Spec) (similar []core.Volume) {
	if svc, _ := state.Services.Get(r, service); svc.Active != 0 || svc.Revision != 0 || isCopy(r, service) {
		return nil
	}
	for _, v := range spec.Volumes {
		if own, _ := state.Volumes.Get(r, v.ID(service)); v.Source != "" || v.From != "" || own.Exists() {
			continue
		}
		for _, vol := range state.Volumes.All(r) {
			if vol.Exists() && vol.Source == "" && vol.Name == v.Name && (vol.Path == v.Path || vol.Path == "") &&
				!isCopy(r, vol.Service) {
				similar = append(similar, vol)
			}
		}
	}
	return similar
}

// takesOver reports whether a proposal moves a route or a caller from a service to the new service s.
func takesOver(r state.Reader, p *Proposal, s *Proposed, from *core.Service) bool {
	active, _ := state.Revisions.Get(r, core.RevisionID(from.Name, from.Active))
	for _, old := range active.Spec.Routes {
		if slices.ContainsFunc(s.Spec.Routes, func(next core.RouteSpec) bool {
			return next.Name == old.Name || next.Listen == old.Listen && next.Host == old.Host &&
				next.Path == old.Path && next.Target == old.Target
		}) {
			return true
		}
	}
	calls := func(spec *core.Spec, service string) bool {
		return slices.ContainsFunc(spec.Calls, func(c core.Call) bool { return c.Service == service })
	}
	for caller := range p.changes {
		svc, _ := state.Services.Get(r, caller.Name)
		before, _ := state.Revisions.Get(r, core.RevisionID(caller.Name, svc.Active))
		if calls(&before.Spec, from.Name) && !calls(caller.Spec, from.Name) && calls(caller.Spec, s.Name) {
			return true
		}
	}
	return false
}
