package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// The steps of the stage complete make a declared set one that can be stored.

func authorize(ctx context.Context, a *attempt) error { return a.engine.Authorize(ctx, a.Set) }

// normalise checks the set and fills in its defaults.
func normalise(_ context.Context, a *attempt) (err error) {
	a.Set, err = spec.Admit(a.Set, a.engine.schemas)
	if err != nil {
		return err
	}
	early := &admission.Proposal{} // the size is checked before artifacts are pinned, which may take long
	early.AddSet(a.Set, plannedCreates(a.r, a.Set))
	return admission.CheckTotal(a.r, early)
}

// plannedCreates makes the part of the plan that is known before artifacts are pinned: services that do not exist yet.
func plannedCreates(r state.Reader, set core.Set) *core.Plan {
	plan := &core.Plan{Services: make([]core.ServicePlan, len(set.Services))}
	for i := range set.Services {
		plan.Services[i].Action = core.ActionNone
		if state.Services.Seq(r, set.Services[i].Name) == 0 {
			plan.Services[i].Action = core.ActionCreate
		}
	}
	return plan
}

// pinArtifacts gives each artifact its digest.
func pinArtifacts(ctx context.Context, a *attempt) error {
	known := planning.ArtifactsOf(ctx) // several services may run the same artifact
	a.warnings = map[string][]string{}
	for i := range a.Set.Services {
		d := &a.Set.Services[i]
		planning.KeepPatched(a.r, d)
		if d.Spec.Artifact.Source == "" || d.Upload != nil {
			continue // the driver needs no artifact, or pinUploads pins it
		}
		key := planning.ArtifactKey{Driver: d.Spec.Compute.Driver, Target: d.Spec.Compute.Target, Artifact: d.Spec.Artifact}
		if _, is := known[key]; !is {
			pinning, warned := sdk.WithWarnings(ctx)
			pinned, err := a.engine.pinArtifact(pinning, d)
			// The engines know the id of an uploaded image once it runs, and that must cause no rollout.
			if earlier, ok := earlierUpload(a.r, d); ok && (core.IsNotFound(err) || pinned.Digest == earlier.Digest) {
				a.warnings[d.Name] = warnOfOtherUploads(a.r, d, earlier)
				d.Spec.Artifact = earlier
				continue
			}
			if err != nil {
				return err
			}
			known[key] = planning.PinnedArtifact{Artifact: pinned, Warnings: warned()}
		}
		d.Spec.Artifact, a.warnings[d.Name] = known[key].Artifact, known[key].Warnings
		a.warnings[d.Name] = slices.Concat(a.warnings[d.Name], planning.KeepRunning(a.r, d, a.engine.now()))
	}
	return nil
}

// pinArtifact returns the artifact of a service with its digest.
func (e *Engine) pinArtifact(ctx context.Context, d *core.Declared) (core.Artifact, error) {
	source := d.Spec.Artifact.Source
	pinned, err := e.drivers.Resolve(ctx, d.Spec.Compute, d.Spec.Artifact)
	if err != nil {
		return core.Artifact{}, pinError(d, err)
	}
	if pinned.Digest == "" {
		return core.Artifact{}, core.Errorf(core.CodeInternal, "service %q: driver %s pinned artifact %q without a digest",
			d.Name, d.Spec.Compute.Driver, source)
	}
	return pinned, nil
}

// pinError names the artifact that cannot be pinned. Its Object tells the client which source it may upload.
func pinError(d *core.Declared, err error) error {
	source := d.Spec.Artifact.Source
	cause, ok := core.AsError(err)
	if !ok {
		return core.Errorf(core.CodeUnavailable, "service %q, artifact %q cannot be pinned: %w", d.Name, source, err)
	}
	wrapped := *cause
	wrapped.Message, wrapped.Err = fmt.Sprintf("service %q, artifact %q: %s", d.Name, source, cause.Error()), nil
	if wrapped.Object == "" {
		wrapped.Object = core.ArtifactObject(d.Name)
	}
	if d.Spec.Artifact.IsUploaded() && wrapped.Code == core.CodeNotFound {
		wrapped.Hint = "nodes keep the uploads of a service's last three deploys; set source to the files on your machine"
	}
	return &wrapped
}

func askDrivers(ctx context.Context, a *attempt) error {
	return a.engine.checkWorkloads(ctx, a.r, a.Set, a.warnings)
}

// checkWorkloads refuses the declarations that no target would run. If one cannot answer, the rollout finds the
// mistake.
func (e *Engine) checkWorkloads(ctx context.Context, r state.Reader, set core.Set, warnings map[string][]string) error {
	targets := planning.ComputeTargets(r)
	for i := range set.Services {
		d := &set.Services[i]
		if err := support.CheckRoutes(ctx, r, e.drivers, d, warnings); err != nil && !e.isServing(r, d) {
			return err
		}
		if d.Spec.EveryNode && !e.isServing(r, d) {
			if err := e.checkEveryNode(ctx, r, d); err != nil {
				return core.Errorf(core.CodeInvalid, "service %q, %w", d.Name, err).WithObject(core.KindService, d.Name)
			}
			continue
		}

		hasSource := slices.ContainsFunc(d.Spec.Volumes, func(v core.VolumeSpec) bool { return v.Source != "" })
		canCheck := state.HasCapability(r, core.DriverCompute, d.Spec.Compute.Driver, string(sdk.CapCheck))
		if !hasSource && !canCheck || e.isServing(r, d) {
			continue
		}
		if err := askTargets(ctx, e.drivers, d, candidateTargets(r, d, targets)); err != nil {
			return core.Errorf(core.CodeInvalid, "service %q, %w", d.Name, err).WithObject(core.KindService, d.Name)
		}
	}
	return nil
}

// isServing reports whether a declaration is that of the serving revision. It can be applied again after a target has
// become stricter.
func (e *Engine) isServing(r state.Reader, d *core.Declared) bool {
	svc, _ := state.Services.Get(r, d.Name)
	active, ok := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Active))
	if !ok {
		return false
	}
	stored := spec.Complete(&active.Spec, e.schemas)
	stored.Secrets = d.Spec.Secrets // they are pinned later
	stored.Artifact = stored.Artifact.Origin()
	before, errBefore := core.DigestJSON(stored.WithoutPins())
	after, errAfter := core.DigestJSON(d.Spec.WithoutPins())
	return errBefore == nil && errAfter == nil && before == after
}

// candidateTargets returns the targets that could get an instance if they had room. Without any, it returns the
// declared target on this node.
func candidateTargets(r state.Reader, d *core.Declared, targets []place.Target) (keys []place.Key) {
	request := planning.Request(r, d.Name, 0, 1, &d.Spec)
	request.Resources, request.Spread = core.Resources{}, nil
	for _, t := range targets {
		t.Healthy = true // a driver can check a declaration without its backend
		places, _ := place.NewLedger().Place(request, []place.Target{t})
		keys = append(keys, places...)
	}
	if len(keys) == 0 {
		return []place.Key{{Name: d.Spec.Compute.Target}}
	}
	return keys
}

// askTargets returns the first refusal, if all targets refuse a declaration.
func askTargets(ctx context.Context, drivers Drivers, d *core.Declared, targets []place.Key) (refusal error) {
	for _, t := range targets {
		asked := support.Workload(d)
		asked.Compute.Target = t.Name
		err := drivers.CheckWorkload(ctx, t.Node, d.Name, &asked)
		if core.CodeOf(err) != core.CodeInvalid {
			return nil
		}
		if refusal == nil {
			refusal = err
			if len(targets) > 1 {
				refusal = fmt.Errorf("%w (node %s; the other targets refuse it, too)", err, t.Node)
			}
		}
	}
	return refusal
}

func findSignatures(ctx context.Context, a *attempt) error {
	a.Signatures = a.engine.searchSignatures(ctx, &a.Set, a.sentSignatures)
	return nil
}

// sealValues encrypts the declared values of secrets, except those that the secrets have already.
func sealValues(ctx context.Context, a *attempt) (err error) {
	a.values, err = a.engine.SealDeclared(ctx, a.r, &a.Set, a.Meta.Principal, a.onlyPlan)
	return err
}

func checkUsers(ctx context.Context, a *attempt) error {
	return a.engine.CheckUsers(ctx, a.r, &a.Set, a.warnings)
}
