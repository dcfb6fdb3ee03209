package patching

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/state"
)

// Deriver upgrades packages in artifacts.
type Deriver interface {
	// Types returns the types of packages that it can upgrade for a target; nil: all. The error says why it can none.
	Types(compute core.Compute) ([]string, error)
	// Derive returns the source and the digest of the result.
	Derive(ctx context.Context, request derive.Request) (core.Artifact, error)
}

// derivationOf returns the facts that decide whether a step derives.
func (f *Feature) derivationOf(r state.Reader, rev *core.Revision) (d patch.Derivation) {
	current := rev.Spec.Artifact
	d.Parent = planning.Contents(r, rev, current.Origin(), f.Now()).Open

	types, err := f.Deriver.Types(rev.Spec.Compute)
	switch {
	case current.Checksum != "":
		d.Obstacle = "its artifact is declared with a checksum, which a derived one does not have"
	case err != nil:
		d.Obstacle = err.Error()
	default:
		d.Types, d.Obstacle = types, findOtherArchitecture(r, rev.Spec.Compute)
	}

	// Each run has another digest, so all that come from the same parent count as one.
	for _, other := range state.Revisions.By(r, state.ByService, rev.Service) {
		a := other.Spec.Artifact
		isSibling := a.Parent == current.Origin().Digest && a.Digest != current.Digest
		if isSibling && other.Created.After(d.TakenBack) && planning.WasTakenBack(r, rev.Service, a.Digest, f.Now()) {
			d.TakenBack = other.Created
		}
	}

	for _, p := range state.Patches.All(r) {
		for i := range p.Steps {
			s := &p.Steps[i]
			wasInVain := s.State == core.StepRefused && !s.DerivedAt.IsZero()
			if wasInVain && s.Service == rev.Service && s.From.Digest == current.Digest {
				d.Refused = append(d.Refused, s.DerivedAt)
			}
		}
	}
	return d
}

// findOtherArchitecture names a node that could not run an image of this one; empty: all can.
func findOtherArchitecture(r state.Reader, compute core.Compute) string {
	if !state.ComputeCan(r, compute.Driver, core.CapContainers) {
		return ""
	}

	isUsed := func(t core.Target) bool {
		return t.Driver == compute.Driver && (compute.Target == "" || t.Name == compute.Target)
	}
	for _, name := range state.NodesWithDriver(r, compute.Driver, core.NodeUnreachable) {
		node, _ := state.Nodes.Get(r, name)
		machine, _ := state.Machines.Get(r, name)
		isOther := machine.Architecture != "" && machine.Architecture != runtime.GOARCH
		if isOther && slices.ContainsFunc(node.Targets, isUsed) {
			return fmt.Sprintf("a derived image runs only on %s, and node %s is %s", runtime.GOARCH, name, machine.Architecture)
		}
	}
	return ""
}

// requestOf returns what a step wants to have derived now.
func (f *Feature) requestOf(r state.Reader, p *core.Patch, s *core.PatchStep) (_ derive.Request, wants bool) {
	if p.State.Over() || !s.IsDeriving() {
		return derive.Request{}, false
	}

	now := f.situations(r)(s)
	rev, _ := state.Revisions.Get(r, core.RevisionID(s.Service, s.Revision))
	request := derive.Request{
		Driver: s.Driver, Target: rev.Spec.Compute.Target, Parent: s.From.Origin(), Packages: now.Upgrades(),
	}
	return request, now.WhyNotDerive(p, f.Now()) == ""
}

// derivation is a run of the command, for one step of a patch.
type derivation struct {
	patch   string
	step    int
	request derive.Request
}

const deriveJob = "derive"

// deriveNext starts the command for the oldest patch that waits for it. If isRunning, it stops one that no step needs.
func (c *controller) deriveNext(view *state.View, isRunning bool) {
	if isRunning {
		if p, exists := state.Patches.Get(view, c.deriving.patch); !exists || !p.Steps[c.deriving.step].IsDeriving() {
			c.Jobs.Stop(deriveJob)
		}
		return
	}

	var next derivation
	var oldest time.Time
	for id, p := range state.Patches.All(view) {
		for i := 0; i < len(p.Steps) && (next.patch == "" || p.Started.Before(oldest)); i++ {
			if request, wants := c.feature.requestOf(view, &p, &p.Steps[i]); wants {
				next, oldest = derivation{id, i, request}, p.Started
			}
		}
	}
	if next.patch == "" {
		return
	}

	c.deriving = next
	c.Jobs.StartThen(deriveJob, func(ctx context.Context) {
		if err := c.feature.derive(ctx, &next); err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot store a derived artifact, retrying", "patch", next.patch, "error", err)
		}
	}, c.Wake)
}

// derive runs the command, and gives its result to all steps of the patch that want the same.
func (f *Feature) derive(ctx context.Context, d *derivation) error {
	made, failure := f.Deriver.Derive(ctx, d.request)
	if ctx.Err() != nil {
		return ctx.Err() // the next leader begins again
	}

	meta := core.VerbPatchAdvance.By(patch.Principal, "derive from "+d.request.Parent.Source)
	_, err := f.changePatch(ctx, meta, d.patch, func(tx *state.Tx, p *core.Patch) error {
		for i := range p.Steps {
			s := &p.Steps[i]
			request, wants := f.requestOf(tx, p, s)
			request.Parent.Source = d.request.Parent.Source // each service has its own name for an upload
			if !wants || !reflect.DeepEqual(request, d.request) {
				continue
			}

			s.DerivedAt = f.Now().UTC().Round(0)
			if failure != nil {
				s.State, s.Note = core.StepRefused, patch.CannotDerive+failure.Error()
				continue
			}
			s.Note, s.To = "", core.Artifact{
				Source: s.From.Source, Digest: made.Digest, Parent: request.Parent.Digest, DerivedSource: made.Source,
			}
		}
		return nil
	})
	return err
}

// evidenceFor compares the SBOMs of a patch's derived artifacts with those of their parents. It runs before the
// transaction, which cannot wait for other nodes.
func (f *Feature) evidenceFor(ctx context.Context, id string) map[core.Digest]*patch.Evidence {
	view := f.State.View()
	p, _ := state.Patches.Get(view, id)
	all := map[core.Digest]*patch.Evidence{}
	for i := range p.Steps {
		s := &p.Steps[i]
		after, _ := state.SBOMs.Get(view, core.BillID(s.Driver, s.To.Digest))
		isDue := s.State == core.StepScanning && s.To.IsDerived()
		if !isDue || after.Document == "" || all[s.To.Digest] != nil {
			continue
		}

		before, _ := state.SBOMs.Get(view, core.BillID(s.Driver, s.To.Parent))
		changes, err := sbom.Difference(ctx, f.SBOMs.Documents, &before, &after)
		all[s.To.Digest] = &patch.Evidence{Changes: changes, IsForeign: before.Origin != after.Origin, Err: err}
	}
	return all
}
