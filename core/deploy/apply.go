package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Apply makes a set the desired state, in one transaction for all of its services: it stores new revisions and configs, and begins the rollouts.
// expect has the Seq of each service for which a plan was made. If another revision or count is desired since, the error is CodeConflict.
func (o *Operations) Apply(ctx context.Context, meta core.Meta, set core.Set, expect map[string]uint64) (core.Applied, error) {
	set, err := o.complete(ctx, set)
	if err != nil {
		return core.Applied{}, err
	}
	return o.applySet(ctx, meta, verbApply, set, expect, "apply", o.searchSignatures(ctx, &set))
}

// applySet is Apply for a complete set. reason is the reason of the rollouts, and found has signatures of the artifacts.
func (o *Operations) applySet(ctx context.Context, meta core.Meta, by verb, set core.Set, expect map[string]uint64, reason string, found foundSignatures) (core.Applied, error) {
	var applied core.Applied
	values, err := o.sealDeclared(ctx, meta, &set)
	if err != nil {
		return core.Applied{}, err
	}
	applied.Receipt, err = o.state.Update(ctx, meta, func(tx *state.Tx) error {
		if err := checkNoRecovery(tx); err != nil {
			return err
		}
		if err := mayDeclare(ctx, tx, &set); err != nil {
			return err
		}
		putValues(tx, values)
		applied.Rollouts, applied.Plan, err = o.applyIn(ctx, tx, meta, by, set, expect, reason, found)
		for i := range set.Services {
			if err == nil && by == verbApply && changesService(applied.Plan, set.Services[i].Name) {
				storeReader(ctx, tx, set.Services[i].Name)
			}
		}
		return err
	})
	if err != nil {
		o.storeRefusal(ctx, meta, err)
		return core.Applied{}, err
	}
	applied, err = o.answerReplayed(ctx, applied)
	applied.Revision = 0
	o.addCurrentRollouts(&applied, &set)
	return applied, err
}

// applyIn is the part of applySet in its transaction.
func (o *Operations) applyIn(
	ctx context.Context, tx *state.Tx, meta core.Meta, by verb, set core.Set, expect map[string]uint64, reason string, found foundSignatures,
) (rollouts []string, _ *core.Plan, err error) {
	plan := core.Plan{}
	if plan.Secrets, err = planSecrets(tx, &set); err != nil {
		return nil, nil, err
	}
	putSecrets(ctx, tx, &set, &plan, meta.Principal, o.now())
	unchanged := map[string]bool{} // services that are as declared, so that an old plan does not matter
	for i := range set.Services {
		if by == verbApply {
			if err := pinSecrets(tx, &set.Services[i], nil); err != nil {
				return nil, nil, err
			}
		}
		sp, err := o.planService(tx, &set.Services[i])
		if err != nil {
			return nil, nil, err
		}
		plan.Services = append(plan.Services, sp)
		unchanged[sp.Service] = sp.Action == core.ActionNone
	}
	for name, seq := range expect {
		if unchanged[name] {
			continue
		}
		if err := o.checkUnchanged(ctx, tx, name, seq); err != nil {
			return nil, nil, err
		}
	}
	joined, err := o.joinEnvironments(ctx, tx, &set, &plan)
	if err != nil {
		return nil, nil, err
	}
	asked := proposalOf(by, requesterOf(ctx, meta), set, &plan)
	asked.foundSignatures, asked.environments = found, joined.member
	if err := o.admit(tx, asked); err != nil {
		return nil, nil, err
	}
	asked.addVerdicts(&plan)
	found.put(tx, &set)
	w := planning.NewWriter(o.now())
	together := joined.begin(tx, w)
	for _, i := range asked.order() {
		start := rollout.Start{Kind: core.RolloutDeploy, Reason: reason, Author: meta.Principal, Environment: together[set.Services[i].Name]}
		begun, err := applyService(w, tx, &set.Services[i], &plan.Services[i], set.Configs, start)
		if err != nil {
			return nil, nil, err
		}
		rollouts = append(rollouts, begun...)
	}
	if tx.Size() > core.MaxTxnBytes {
		return nil, nil, core.Errorf(core.CodeTooLarge, "applying %d services needs %d bytes, and one transaction can have at most %d",
			len(set.Services), tx.Size(), core.MaxTxnBytes).WithHint(spec.SmallerSet)
	}
	return rollouts, &plan, nil
}

// addCurrentRollouts adds the rollouts in progress of the set's services to the answer, also those that an earlier request has begun.
func (o *Operations) addCurrentRollouts(applied *core.Applied, set *core.Set) {
	view := o.state.View()
	known := map[string]bool{}
	for _, id := range applied.Rollouts {
		service, _, _ := strings.Cut(id, "/")
		known[service] = true
	}
	for i := range set.Services {
		name := set.Services[i].Name
		if id := currentRollout(view, name); id != "" && !known[name] {
			applied.Rollouts = append(applied.Rollouts, id)
		}
	}
}

// currentRollout returns the id of a service's rollout in progress; empty: there is none.
func currentRollout(r state.Reader, service string) string {
	svc, _ := state.Services.Get(r, service)
	if newest, ok := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts)); ok && !newest.Phase.Done() {
		return newest.ID()
	}
	return ""
}

// complete checks and normalises a set, and pins its artifacts.
func (o *Operations) complete(ctx context.Context, set core.Set) (core.Set, error) {
	set, _, err := o.completeWithWarnings(ctx, set)
	return set, err
}

// completeWithWarnings also returns the warnings of the drivers about the pinned artifacts, by service.
func (o *Operations) completeWithWarnings(ctx context.Context, set core.Set) (core.Set, map[string][]string, error) {
	set, err := spec.Admit(set, o.schemas)
	if err != nil {
		return core.Set{}, nil, err
	}
	view := o.state.View()
	if err := checkTotal(view, proposalOf(verbPlan, requester{}, set, plannedCreates(view, set))); err != nil {
		return core.Set{}, nil, err // before artifacts are pinned, which may take long
	}
	known := planning.ArtifactsOf(ctx) // several services may run the same artifact
	warnings := map[string][]string{}
	for i := range set.Services {
		d := &set.Services[i]
		keepPatched(view, d)
		if d.Spec.Artifact.Source == "" {
			continue // the driver needs no artifact
		}
		key := planning.ArtifactKey{Driver: d.Spec.Compute.Driver, Target: d.Spec.Compute.Target, Artifact: d.Spec.Artifact}
		if _, is := known[key]; !is {
			pinning, warned := sdk.WithWarnings(ctx)
			pinned, err := o.pinArtifact(pinning, d)
			if err != nil {
				return core.Set{}, nil, err
			}
			known[key] = planning.PinnedArtifact{Artifact: pinned, Warnings: warned()}
		}
		d.Spec.Artifact, warnings[d.Name] = known[key].Artifact, known[key].Warnings
	}
	return set, warnings, o.checkWorkloads(ctx, view, set)
}

// pinArtifact returns the artifact of a service with its digest.
func (o *Operations) pinArtifact(ctx context.Context, d *core.Declared) (core.Artifact, error) {
	source := d.Spec.Artifact.Source
	pinned, err := o.resolver.Resolve(ctx, d.Spec.Compute, d.Spec.Artifact)
	if e, ok := core.AsError(err); ok {
		wrapped := *e
		wrapped.Message, wrapped.Err = fmt.Sprintf("service %q, artifact %q: %s", d.Name, source, e.Error()), nil
		return core.Artifact{}, &wrapped
	}
	if err != nil {
		return core.Artifact{}, core.Errorf(core.CodeUnavailable, "service %q, artifact %q cannot be pinned: %w", d.Name, source, err)
	}
	if pinned.Digest == "" {
		return core.Artifact{}, core.Errorf(core.CodeInternal, "service %q: driver %s pinned artifact %q without a digest", d.Name, d.Spec.Compute.Driver, source)
	}
	return pinned, nil
}

// plannedCreates makes the part of the plan that is known before artifacts are pinned: services that do not exist yet.
func plannedCreates(r state.Reader, set core.Set) *core.Plan {
	plan := &core.Plan{Services: make([]core.ServicePlan, len(set.Services))}
	for i := range set.Services {
		if plan.Services[i].Action = core.ActionNone; state.Services.Seq(r, set.Services[i].Name) == 0 {
			plan.Services[i].Action = core.ActionCreate
		}
	}
	return plan
}

// checkUnchanged returns CodeConflict if the desired state of a service has changed since seq. Changes by the planner and by automatic scaling do
// not count.
func (o *Operations) checkUnchanged(ctx context.Context, tx *state.Tx, name string, seq uint64) error {
	now := state.Services.Seq(tx, name)
	if now == seq {
		return nil
	}
	if now != 0 && seq != 0 {
		then, err := state.Services.At(ctx, o.state, name, seq)
		if err != nil && !core.IsNotFound(err) {
			return fmt.Errorf("service %q as of its plan: %w", name, err)
		}
		is, _ := state.Services.Get(tx, name)
		if err == nil && (then.Count == is.Count || scalesItself(tx, name)) && then.Revision == is.Revision && then.Revisions == is.Revisions &&
			then.Active == is.Active && then.Deleting == is.Deleting {
			return nil
		}
	}
	return core.Errorf(core.CodeConflict, "service %q has changed since the plan", name).
		WithObject(core.KindService, name).WithHint("make a new plan, check it, and apply it")
}

// applyService writes the planned changes of one service, and returns the rollouts that it begins.
func applyService(w *planning.Writer, tx *state.Tx, d *core.Declared, sp *core.ServicePlan, configs []core.Config, start rollout.Start) ([]string, error) {
	view, exists := planning.View(tx, d.Name, tx.Seq())
	unproven := rollout.HasFailedBake(&view) && sp.To == view.Service.Active
	if sp.Action == core.ActionNone && !unproven {
		return nil, nil
	}
	if d.Scale != nil || d.NoScale && state.Scalings.Seq(tx, d.Name) != 0 {
		PutScaling(tx, d.Name, d.Scale, w.Now)
	}
	if d.Patch != nil || d.NoPatch && state.Patchings.Seq(tx, d.Name) != 0 {
		putPatching(tx, d.Name, d.Patch, w.Now)
	}
	if !exists {
		view.Service = core.Service{Format: core.Format, Name: d.Name}
	}
	view.Specs[sp.To] = &d.Spec
	if sp.Action == core.ActionCreate || sp.Action == core.ActionUpdate {
		putConfigs(tx, &d.Spec, configs)
		state.Revisions.Put(tx, core.RevisionID(d.Name, sp.To), core.Revision{
			Format: core.Format, Service: d.Name, Number: sp.To, Digest: sp.Digest, Spec: d.Spec, Created: w.Now,
		})
	}
	var change rollout.Change
	var err error
	switch {
	case unproven:
		change, err = rollout.RepeatBake(view, sp.Count, start.Reason, w.Now)
	case sp.Action == core.ActionScale:
		change, err = rollout.Scale(view, sp.Count)
		if r := change.Ended; r != nil && r.LeadsTo() == sp.To && r.To == sp.To {
			change.Ended = nil // the count is declared for the new revision, not for the one that serves
		}
	default:
		start.To, start.Count = sp.To, sp.Count
		change, err = rollout.Begin(view, start, w.Now)
	}
	if err != nil {
		return nil, err
	}
	change.Service.Revisions = max(change.Service.Revisions, sp.To)
	w.Advance(tx, view, change)
	if change.Begun == nil {
		return nil, nil
	}
	return []string{change.Begun.ID()}, nil
}

// putConfigs stores the mounted configs of a spec that are not stored yet.
func putConfigs(tx *state.Tx, s *core.Spec, configs []core.Config) {
	for _, m := range s.Mounts {
		for i := range configs {
			c := &configs[i]
			id := core.ConfigID(c.Name, c.Digest)
			if c.Name == m.Config && c.Digest == m.Digest && state.Configs.Seq(tx, id) == 0 {
				put := *c
				put.Format = core.Format
				state.Configs.Put(tx, id, put)
			}
		}
	}
}

// changesService reports whether a plan changes a service.
func changesService(p *core.Plan, service string) bool {
	i := slices.IndexFunc(p.Services, func(sp core.ServicePlan) bool { return sp.Service == service })
	return i >= 0 && p.Services[i].Action != core.ActionNone
}
