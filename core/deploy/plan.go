package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Plan returns the changes that applying a set would make. It writes nothing. meta is that of the later apply, because policies may use it.
func (o *Operations) Plan(ctx context.Context, meta core.Meta, set core.Set) (core.Plan, error) {
	return o.planWith(ctx, meta, set, nil)
}

// planWith is Plan for a change that also prunes services.
func (o *Operations) planWith(ctx context.Context, meta core.Meta, set core.Set, prunes []string) (core.Plan, error) {
	set, ofArtifacts, err := o.completeWithWarnings(ctx, set)
	if err != nil {
		return core.Plan{}, err
	}
	view := o.state.View()
	if err := mayDeclare(ctx, view, &set); err != nil {
		return core.Plan{}, err
	}
	plan := core.Plan{}
	if plan.Secrets, err = planSecrets(view, &set); err != nil {
		return core.Plan{}, err
	}
	planned, err := o.planValues(ctx, view, &set, plan.Secrets)
	if err != nil {
		return core.Plan{}, err
	}
	for i := range set.Services {
		if err := pinSecrets(view, &set.Services[i], planned); err != nil {
			return core.Plan{}, err
		}
		sp, err := o.planService(view, &set.Services[i])
		if err != nil {
			return core.Plan{}, err
		}
		sp.Warnings = append(sp.Warnings, ofArtifacts[sp.Service]...)
		sp.Warnings = append(sp.Warnings, core.LimitsNotKept(&set.Services[i].Spec, state.Nodes.All(view))...)
		warnOfSource(view, meta.Principal, &sp)
		plan.Services = append(plan.Services, sp)
	}
	joined, err := o.joinEnvironments(ctx, view, &set, &plan)
	if err != nil {
		return core.Plan{}, err
	}
	asked := proposalOf(verbPlan, requesterOf(ctx, meta), set, &plan)
	asked.plans, asked.foundSignatures, asked.environments = true, o.searchSignatures(ctx, &set), joined.member
	asked.prunes = prunes
	if err := o.admit(view, asked); err != nil {
		return core.Plan{}, err
	}
	asked.addVerdicts(&plan)
	return plan, nil
}

// planService compares a declared service, normalised and pinned, with its desired state. If the declaration has no count, the plan has the one
// that the service will get.
func (o *Operations) planService(r state.Reader, declared *core.Declared) (core.ServicePlan, error) {
	d, was, warning := o.completeDeclared(r, declared)
	sp, err := o.planSpec(r, &d)
	if err != nil {
		return sp, err
	}
	if warning != "" {
		sp.Warnings = append(sp.Warnings, warning)
	}
	if sp.Action != core.ActionNone {
		sp.Warnings = append(sp.Warnings, warnNotHeld(r, &d.Spec)...)
		sp.Warnings = append(sp.Warnings, warnOfUnseenErrors(&d.Spec)...)
		sp.Warnings = append(sp.Warnings, warnOfLeftData(r, &d)...)
		sp.Volumes = volumesAt(r, &d)
		sp.Certificates = describeMissingCertificates(r, &d.Spec)
	}
	if p, kept := patchedVersion(r, d.Name); kept && p.Source == d.Spec.Artifact.Source {
		sp.Warnings = append(sp.Warnings, fmt.Sprintf("it was patched and keeps %s instead of %s", p.Source, p.Declared))
	}
	if diff := slices.Concat(spec.DiffScale(was, d.Scale), spec.DiffPatch(patchSpec(r, d.Name), d.Patch)); len(diff) > 0 {
		sp.Diff = append(sp.Diff, diff...)
		if sp.Action == core.ActionNone {
			sp.Action = core.ActionScale
		}
	}
	return sp, nil
}

// planSpec compares revisions and counts.
func (o *Operations) planSpec(r state.Reader, d *core.Declared) (core.ServicePlan, error) {
	digest, err := core.DigestJSON(d.Spec.WithoutPins())
	if err != nil {
		return core.ServicePlan{}, err
	}
	sp := core.ServicePlan{
		Service: d.Name, Action: core.ActionCreate, Seq: state.Services.Seq(r, d.Name), To: 1,
		Count: d.Count, Digest: digest, Strategy: d.Spec.Rollout.Strategy, Creates: d.Count,
	}
	svc, exists := state.Services.Get(r, d.Name)
	if !exists {
		sp.Diff, sp.Tasks = o.diff(nil, &d.Spec), tasksOf(&d.Spec)
		return sp, nil
	}
	if svc.Deleting {
		return sp, core.Errorf(core.CodeConflict, "service %q is being deleted", d.Name).WithObject(core.KindService, d.Name).
			WithHint("wait until `instar service show %s` no longer finds it, then apply again", d.Name)
	}
	sp.From, sp.Action, sp.To, sp.FromCount = svc.Revision, core.ActionUpdate, svc.Revisions+1, svc.Count
	wanted, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	stored := spec.Complete(&wanted.Spec, o.schemas)
	same := wanted.Digest == digest
	if !same && wanted.Number != 0 {
		today, err := core.DigestJSON(stored.WithoutPins())
		if err != nil {
			return sp, err
		}
		same = today == digest
	}
	if same {
		sp.To, sp.Action, sp.Creates, sp.Strategy = svc.Revision, core.ActionNone, 0, ""
		if svc.Count != d.Count {
			sp.Action, sp.Creates = core.ActionScale, max(0, d.Count-svc.Count)
		}
		sp.Rollout = currentRollout(r, d.Name)
		return sp, nil
	}
	if d.Scale != nil && d.Scale.CanBeEmpty() && d.Count == 0 { // a revision must run to be verified
		d.Count, sp.Count = 1, 1
	}
	for _, rev := range state.Revisions.By(r, state.ByContent, state.ContentKey(d.Name, digest)) {
		sp.To, sp.Action = rev.Number, core.ActionReturn
	}
	old := &stored
	if wanted.Number == 0 {
		old = nil // there is no desired revision: the first rollout has failed
	}
	sp.Diff = o.diff(old, &d.Spec)
	sp.Tasks = tasksOf(&d.Spec)
	sp.Replaces, sp.Creates = replacedInstances(r, &svc, sp.To, d.Count)
	sp.MaxSurge, sp.MaxUnavailable = d.Spec.Rollout.MaxSurge, d.Spec.Rollout.MaxUnavailable
	sp.Canary, sp.Analysis, sp.Approval = d.Spec.Rollout.Canary, d.Spec.Rollout.Analysis, d.Spec.Rollout.Approval
	return sp, nil
}

// replacedInstances returns the instances that a rollout to revision to replaces, and how many it creates. It reuses existing instances of
// revision to.
func replacedInstances(r state.Reader, svc *core.Service, to, count int) (ids []string, creates int) {
	creates = count
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		if inst.Desired != core.DesiredRun {
			continue
		}
		switch status, _ := state.InstanceStatuses.Get(r, id); {
		case inst.Revision == to && !status.Phase.Over():
			creates--
		case inst.Revision == svc.Active && inst.Revision != to:
			ids = append(ids, id)
		}
	}
	return ids, max(0, creates)
}

func (o *Operations) diff(old, next *core.Spec) []core.Diff {
	return spec.Diff(old, next, spec.Sensitive(o.schemas, old, next))
}
