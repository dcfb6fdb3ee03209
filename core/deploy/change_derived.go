package deploy

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// keepDerived gives each declared service the artifact that a patch has derived for it, as long as its source has the
// parent. It runs in the transaction, so an apply cannot undo a patch that has begun while it pinned its artifacts.
func keepDerived(_ context.Context, a *attempt) error {
	if a.Derived {
		return nil
	}
	for i := range a.Set.Services {
		d := &a.Set.Services[i]
		d.Spec.Artifact = derivedOrDeclared(a.r, d)
	}
	return nil
}

func derivedOrDeclared(r state.Reader, d *core.Declared) core.Artifact {
	declared := d.Spec.Artifact.Origin() // an earlier attempt may have replaced it
	if declared.Checksum != "" {
		return declared
	}

	svc, _ := state.Services.Get(r, d.Name)
	for _, number := range []int{svc.Revision, svc.Active} {
		rev, _ := state.Revisions.Get(r, core.RevisionID(d.Name, number))
		had := rev.Spec.Artifact
		if rev.Spec.Compute.Driver == d.Spec.Compute.Driver && had.Origin().Digest == declared.Digest {
			declared.Digest, declared.Parent, declared.DerivedSource = had.Digest, had.Parent, had.DerivedSource
			break
		}
	}
	return declared
}

// warnOfDerived says whether a change keeps the derived artifact of a service.
func warnOfDerived(r state.Reader, d *core.Declared) []string {
	svc, _ := state.Services.Get(r, d.Name)
	rev, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	had, next := rev.Spec.Artifact, d.Spec.Artifact
	switch {
	case !had.IsDerived():
		return nil
	case next.Digest == had.Digest:
		return []string{fmt.Sprintf("it was patched and keeps %s, which is derived from %s", had.Digest.Short(), had.Source)}
	case next.Parent == had.Parent:
		return nil
	}

	warning := "this drops the packages that a patch has upgraded in " + had.Source
	for _, p := range state.Patches.All(r) {
		for i := range p.Steps {
			if s := &p.Steps[i]; s.To.Digest == had.Digest && len(s.Packages) > 0 {
				return []string{warning + ": " + patch.DescribePackages(s.Packages, 5)}
			}
		}
	}
	return []string{warning}
}
