package sbom

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// views returns the SBOMs of all artifacts that services need, and imported ones, by id.
func views(r state.Reader) map[string]core.BillView {
	all := map[string]core.BillView{}
	for id, sbom := range state.SBOMs.All(r) {
		all[id] = core.BillView{ID: id, Bill: sbom}
	}
	for id, w := range wantedOf(r) {
		view, there := all[id]
		if !there {
			view = core.BillView{
				ID:   id,
				Bill: core.Bill{Format: core.Format, Driver: w.driver, Digest: w.artifact.Digest, Source: w.artifact.Source},
			}
		}
		view.Source = cmp.Or(view.Source, w.artifact.Source) // an SBOM can be older than the first deployment
		view.Nodes = slices.Sorted(slices.Values(w.nodes))
		all[id] = view
	}
	for name, machine := range state.Machines.All(r) {
		if view, there := all[machine.Bill()]; there {
			view.Nodes = slices.Sorted(slices.Values(append(view.Nodes, name)))
			all[machine.Bill()] = view
		}
	}
	for _, revision := range inUse(r) {
		id := core.BillID(revision.Spec.Compute.Driver, revision.Spec.Artifact.Digest)
		if view, there := all[id]; there && !slices.Contains(view.Services, revision.Service) {
			view.Services = append(view.Services, revision.Service)
			slices.Sort(view.Services)
			all[id] = view
		}
	}
	return all
}

// inUse returns the revisions that services serve, will serve, or keep for a rollback, and those of all instances.
func inUse(r state.Reader) map[string]core.Revision {
	used := map[string]core.Revision{}
	use := func(service string, number int) {
		if revision, there := state.Revisions.Get(r, core.RevisionID(service, number)); there {
			used[core.RevisionID(service, number)] = revision
		}
	}
	for name, svc := range state.Services.All(r) {
		for _, number := range []int{svc.Revision, svc.Active, svc.Previous} {
			use(name, number)
		}
	}
	for _, inst := range state.Instances.All(r) {
		use(inst.Service, inst.Revision)
	}
	return used
}

// findArtifact returns the artifact for a name. The name is the id of an SBOM, a digest or its beginning, a service
// (its serving revision, unless a revision is given), or a node (its machine).
func findArtifact(r state.Reader, name string, revision int) (driver string, artifact core.Artifact, err error) {
	if svc, there := state.Services.Get(r, name); there {
		pinned, there := state.Revisions.Get(r, core.RevisionID(name, cmp.Or(revision, svc.Active, svc.Revision)))
		switch {
		case !there:
			return "", core.Artifact{}, core.Errorf(core.CodeNotFound, "service %q has no revision %d", name, revision).
				WithHint("instar revision list %s", name)
		case pinned.Spec.Artifact.Digest == "":
			return "", core.Artifact{}, core.Errorf(core.CodeNotFound,
				"service %q has no artifact: its program is on the nodes", name)
		}
		return pinned.Spec.Compute.Driver, pinned.Spec.Artifact, nil
	}
	if machine, there := state.Machines.Get(r, name); there && machine.Packages != "" {
		return core.MachineBills, core.Artifact{Source: machine.System, Digest: machine.Packages}, nil
	}
	if err := state.CheckNotEnsemble(r, name); err != nil {
		return "", core.Artifact{}, err
	}
	var found []core.BillView
	all := views(r)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		view := all[id]
		digest := string(view.Digest)
		if id == name || digest == name ||
			len(name) >= 8 && (strings.HasPrefix(digest, name) || strings.HasPrefix(digest, "sha256:"+name)) {
			found = append(found, view)
		}
	}
	switch len(found) {
	case 1:
		return found[0].Driver, core.Artifact{Source: found[0].Source, Digest: found[0].Digest}, nil
	case 0:
		return "", core.Artifact{}, core.Errorf(core.CodeNotFound,
			"%q is neither a service nor an artifact of one, nor a node", name).
			WithHint("`instar sbom list` shows them; an artifact that is not deployed yet is named by its driver and " +
				"digest: docker@sha256:…")
	}
	return "", core.Artifact{}, core.Errorf(core.CodeInvalid, "%q is the beginning of %d digests", name, len(found)).
		WithHint("write more of it")
}

// show reads an SBOM with all packages.
func show(
	ctx context.Context, documents Documents, r state.Reader, name string, revision int,
) (core.BillContent, error) {
	driver, artifact, err := findArtifact(r, name, revision)
	if err != nil {
		return core.BillContent{}, err
	}
	out := core.BillContent{BillView: views(r)[core.BillID(driver, artifact.Digest)], Contains: []core.Package{}}
	if out.Document == "" {
		return out, nil
	}
	packages, err := readPackages(ctx, documents, &out.Bill)
	if err != nil {
		return out, err
	}
	for _, p := range packages {
		out.Contains = append(out.Contains, core.Package(p))
	}
	slices.SortFunc(out.Contains, func(a, b core.Package) int {
		return cmp.Or(strings.Compare(a.Type, b.Type), strings.Compare(a.Name, b.Name), strings.Compare(a.Version, b.Version))
	})
	return out, nil
}
