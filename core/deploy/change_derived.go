package deploy

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/planning"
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
		planning.KeepRunning(a.r, d, a.engine.now()) // again, because an update may have begun meanwhile
		d.Spec.Artifact = state.DerivedOrDeclared(a.r, d)
	}
	return nil
}

// warnOfDerived says whether a change keeps the derived artifact of a service.
func warnOfDerived(r state.Reader, d *core.Declared) []string {
	svc, _ := state.Services.Get(r, d.Name)
	rev, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	had, next := rev.Spec.Artifact, d.Spec.Artifact
	switch {
	case next.IsDerived() && next.Parent != had.Origin().Digest:
		return []string{fmt.Sprintf("it gets %s, which a patch has derived from %s", next.Digest.Short(), next.Source)}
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
