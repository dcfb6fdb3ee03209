package deploy

import (
	"fmt"
	"reflect"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

// The scale and patch blocks of a service are not part of its revisions: they change without a rollout.

// completeDeclared fills in the settings that a declaration omits: scaling, patching and the count. The leader does
// that and not the client, so that no old client resets the count of automatic scaling. was has the current scaling
// settings.
func (e *Engine) completeDeclared(
	r state.Reader, declared *core.Declared,
) (d core.Declared, was *core.ScaleSpec, warning string) {
	d = *declared
	svc, exists := state.Services.Get(r, d.Name)
	if scaling, scales := state.Scalings.Get(r, d.Name); scales && exists {
		was = &scaling.Spec
		if d.Scale == nil && !d.NoScale {
			d.Scale = was
			if was.Mode == core.ScaleActs && !d.KeepCount && d.Count != svc.Count {
				warning = fmt.Sprintf("the count of %d is ignored: automatic scaling keeps the service at %d to %d instances",
					d.Count, was.Min, was.Max)
			}
		}
	}
	if patching, patched := state.Patchings.Get(r, d.Name); patched && exists && d.Patch == nil && !d.NoPatch {
		d.Patch = &patching.Spec
	}
	switch {
	case d.Scale != nil && d.Scale.Mode == core.ScaleActs:
		count := scaledCount(r, d.Name, d.Scale, e.now())
		if !exists { // a service from a checkpoint starts with its former count
			bounds := scale.BoundsAt(d.Scale, e.now())
			count = max(count, bounds.Clamp(d.Count))
		}
		d.Count = count
	case d.KeepCount && exists:
		d.Count = svc.Count
	}
	if d.Spec.EveryNode {
		d.Count = countNodes(r, &d.Spec)
	}
	if d.Spec.Single {
		d.Count = min(d.Count, 1)
	}
	return d, was, warning
}

// PutScaling stores the scaling settings of a service, in the transaction that declares the service. nil deletes them,
// and the service keeps its count. An override stays. PutScaling reports whether anything has changed.
func PutScaling(tx *state.Tx, service string, spec *core.ScaleSpec, now time.Time) bool {
	was, exists := state.Scalings.Get(tx, service)
	switch {
	case spec == nil:
		state.Scalings.Delete(tx, service)
		state.Decisions.Delete(tx, service)
		return exists
	case exists && reflect.DeepEqual(was.Spec, *spec):
		return false
	}
	was.Format, was.Service, was.Spec, was.Since = core.Format, service, *spec, now.UTC().Round(0)
	state.Scalings.Put(tx, service, was)
	return true
}

// scaledCount returns the count of a service that is declared with automatic scaling: its current count within the
// bounds. A new service begins with the minimum, or with one instance, because a revision must run to be verified.
func scaledCount(r state.Reader, service string, spec *core.ScaleSpec, now time.Time) int {
	bounds := scale.BoundsAt(spec, now)
	switch svc, exists := state.Services.Get(r, service); {
	case !exists:
		return max(bounds.Min, 1)
	case spec.Mode == core.ScaleObserves:
		return svc.Count
	default:
		return bounds.Clamp(svc.Count)
	}
}

// scalesItself reports whether automatic scaling sets the count of a service.
func scalesItself(r state.Reader, service string) bool {
	s, ok := state.Scalings.Get(r, service)
	return ok && s.Spec.Mode == core.ScaleActs
}

// patchSpec returns the patching settings of a service; nil: none.
func patchSpec(r state.Reader, service string) *core.PatchSpec {
	if p, is := state.Patchings.Get(r, service); is {
		return &p.Spec
	}
	return nil
}

// putPatching stores the patching settings of a service, in the transaction that declares the service; nil deletes
// them.
func putPatching(tx *state.Tx, service string, spec *core.PatchSpec, now time.Time) {
	was, exists := state.Patchings.Get(tx, service)
	if spec == nil {
		if exists {
			state.Patchings.Delete(tx, service)
		}
		return
	}
	is := was
	is.Format, is.Service = core.Format, service
	if !exists || !reflect.DeepEqual(was.Spec, *spec) {
		is.Spec, is.Since = *spec, now.UTC().Round(0)
	}
	if !exists || !reflect.DeepEqual(was, is) {
		state.Patchings.Put(tx, service, is)
	}
}
