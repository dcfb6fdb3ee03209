package planning

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
)

// SourceUser is a service's volume with a source.
type SourceUser struct {
	Service string
	Volume  core.VolumeSpec
	Spec    *core.Spec // decides on which nodes it may run
}

// ID is the id of the volume.
func (u *SourceUser) ID() string { return core.VolumeID(u.Service, u.Volume.Name) }

// SourceUsers returns the volumes with a source of all services, sorted by service.
func SourceUsers(r state.Reader) (users []SourceUser) {
	for name, svc := range state.Services.All(r) {
		for _, v := range state.DeclaredSources(r, name) {
			revision, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Revision))
			users = append(users, SourceUser{Service: name, Volume: v, Spec: &revision.Spec})
		}
	}
	return users
}

// ShareFiles reports whether the volumes of two different services may have files in common. The same path on two nodes
// is not the same directory.
func ShareFiles(r state.Reader, a, b *SourceUser) bool {
	if a.Service == b.Service || !core.SourcesOverlap(a.Volume.Source, b.Volume.Source) {
		return false
	}
	first, second := possibleNodes(r, a), possibleNodes(r, b)
	return len(first) == 0 || len(second) == 0 ||
		slices.ContainsFunc(first, func(node string) bool { return slices.Contains(second, node) })
}

// possibleNodes returns the nodes on which a volume is or may be used; none: they are not known.
func possibleNodes(r state.Reader, u *SourceUser) (nodes []string) {
	for target := range state.SharedTargets(r) {
		if target.Driver == u.Spec.Compute.Driver {
			return nil // its instances are not on a node
		}
	}
	if vol, _ := state.Volumes.Get(r, u.ID()); vol.Exists() && u.Volume.StaysOnNode() {
		return []string{vol.Node}
	}
	request := place.Request{
		Count: 1, Driver: u.Spec.Compute.Driver, Target: u.Spec.Compute.Target, Constraints: u.Spec.Constraints,
	}
	for _, target := range ComputeTargets(r) {
		target.Healthy, target.Closed = true, "" // it may take instances later
		if places, _ := place.NewLedger().Place(request, []place.Target{target}); len(places) > 0 {
			nodes = append(nodes, target.Node)
		}
	}
	return nodes
}

// LocalPeers returns the volumes with which other services of a project write to the local sources of a spec.
func LocalPeers(r state.Reader, service string, spec *core.Spec) (peers []core.Volume) {
	if !slices.ContainsFunc(spec.Volumes, func(v core.VolumeSpec) bool { return v.Local }) {
		return nil
	}

	for _, vol := range state.Volumes.All(r) {
		overlaps := func(v core.VolumeSpec) bool { return v.Local && core.SourcesOverlap(v.Source, vol.Source) }
		if !vol.Exists() || vol.Service == service || !slices.ContainsFunc(spec.Volumes, overlaps) {
			continue
		}

		svc, _ := state.Services.Get(r, vol.Service)
		rev, _ := state.Revisions.Get(r, core.RevisionID(svc.Name, cmp.Or(svc.Revision, svc.Revisions)))
		if theirs, _ := rev.Spec.Volume(vol.Name); theirs.Local && rev.Spec.Project == spec.Project {
			peers = append(peers, vol)
		}
	}
	return peers
}
