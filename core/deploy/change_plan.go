package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// The steps of the stage plan compare a set with the desired state.

// planDeclaredSecrets plans the secrets of the set. The transaction gets them here already, because the services
// refer to them.
func planDeclaredSecrets(ctx context.Context, a *attempt) (err error) {
	if !a.Derived { // again, because the view of the stage complete may have been old
		if err := secrets.MayDeclare(ctx, a.r, &a.Set); err != nil {
			return err
		}
	}
	a.plan.Secrets, err = secrets.PlanSecrets(a.r, &a.Set)
	if err != nil {
		return err
	}
	secrets.PutSecrets(ctx, a.tx, &a.Set, &a.plan, a.Meta.Principal, a.engine.now())
	secrets.PlanValues(a.r, a.values, a.plan.Secrets)
	secrets.PutValues(a.tx, a.values)
	return nil
}

// planServices plans each service of the set. An apply gives it the current values of its secrets; a patch and a return
// keep those of the revision.
func planServices(_ context.Context, a *attempt) error {
	for i := range a.Set.Services {
		d := &a.Set.Services[i]
		if admission.KindOf(a.Meta) == admission.KindApply {
			if err := secrets.PinSecrets(a.r, d); err != nil {
				return err
			}
		}
		if a.Derived && admission.KindOf(a.Meta) != admission.KindReturn {
			planning.KeepErrorLimit(a.r, d)
		}
		sp, err := a.engine.planService(a.r, d)
		if err != nil {
			return err
		}
		sp.Origin, sp.Image = a.origins[d.Name], a.images[d.Name]
		if a.onlyPlan && !a.Derived {
			limits := core.LimitsNotKept(&d.Spec, state.Nodes.All(a.r))
			sp.Warnings = slices.Concat(sp.Warnings, a.warnings[d.Name], planning.WarnOfImage(&sp, &d.Spec), limits)
			warnOfSource(a.r, a.Meta.Principal, &sp)
			spec.AddConfigTexts(sp.Diff, a.findConfig)
		}
		a.plan.Services, a.declared = append(a.plan.Services, sp), append(a.declared, d.Name)
	}
	return nil
}

// findConfig returns a config of the set or of the store.
func (a *attempt) findConfig(id string) (core.Config, bool) {
	for _, c := range a.Set.Configs {
		if core.ConfigID(c.Name, c.Digest) == id {
			return c, true
		}
	}
	return state.Configs.Get(a.r, id)
}

// checkExpected refuses a change whose plan is outdated. That does not matter for a service that is as declared.
func checkExpected(ctx context.Context, a *attempt) error {
	for name, seq := range a.Expect {
		if actionOf(&a.plan, name) == core.ActionNone {
			continue
		}
		if err := a.engine.checkUnchanged(ctx, a.r, name, seq); err != nil {
			return err
		}
	}
	return nil
}

// actionOf returns what a plan does to a service; empty: the plan does not have it.
func actionOf(p *core.Plan, service string) core.Action {
	for i := range p.Services {
		if p.Services[i].Service == service {
			return p.Services[i].Action
		}
	}
	return ""
}

// checkUnchanged returns CodeConflict if the desired state of a service has changed since seq. Changes by the planner
// and by automatic scaling do not count.
func (e *Engine) checkUnchanged(ctx context.Context, r state.Reader, name string, seq uint64) error {
	now := state.Services.Seq(r, name)
	if now == seq {
		return nil
	}
	if now != 0 && seq != 0 {
		then, err := state.Services.At(ctx, e.state, name, seq)
		if err != nil && !core.IsNotFound(err) {
			return fmt.Errorf("service %q as of its plan: %w", name, err)
		}
		is, _ := state.Services.Get(r, name)
		if err == nil && (then.Count == is.Count || scalesItself(r, name)) && then.Revision == is.Revision &&
			then.Revisions == is.Revisions &&
			then.Active == is.Active && then.Deleting == is.Deleting {
			return nil
		}
	}
	return core.Errorf(core.CodeConflict, "service %q has changed since the plan", name).
		WithObject(core.KindService, name).WithHint("make a new plan, check it, and apply it")
}

func planEnvironments(ctx context.Context, a *attempt) (err error) {
	a.joined, err = a.engine.joinEnvironments(ctx, a.r, &a.Set, &a.plan)
	return err
}

// planService compares a declared service, normalised and pinned, with its desired state. If the declaration has no
// count, the plan has the one that the service will get.
func (e *Engine) planService(r state.Reader, declared *core.Declared) (core.ServicePlan, error) {
	d, was, warning := e.completeDeclared(r, declared)
	sp, err := e.planSpec(r, &d)
	if err != nil {
		return sp, err
	}
	if warning != "" {
		sp.Warnings = append(sp.Warnings, warning)
	}
	if sp.Action != core.ActionNone {
		sp.Warnings = slices.Concat(sp.Warnings, warnNotHeld(r, &d.Spec), support.WarnOfUnseenErrors(&d.Spec))
		sp.Warnings = slices.Concat(sp.Warnings, admission.WarnOfLeftData(r, &d), planning.WarnOfTakenBack(r, &sp, &d.Spec))
		sp.Volumes = planning.DescribeVolumes(r, &d)
		sp.Certificates = describeMissingCertificates(r, &d.Spec)
	}
	if p, kept := state.PatchedVersion(r, d.Name); kept && p.Source == d.Spec.Artifact.Source {
		sp.Warnings = append(sp.Warnings, fmt.Sprintf("it was patched and keeps %s instead of %s", p.Source, p.Declared))
	}
	sp.Warnings = slices.Concat(sp.Warnings, warnOfDerived(r, &d), planning.WarnOfBlocks(&d, e.now()))
	diff := slices.Concat(
		spec.DiffScale(was, d.Scale), spec.DiffPatch(patchSpec(r, d.Name), d.Patch), planning.DiffErrorLimit(r, &d))
	if len(diff) > 0 {
		sp.Diff = append(sp.Diff, diff...)
		if sp.Action == core.ActionNone {
			sp.Action = core.ActionScale
		}
	}
	return sp, nil
}

// planSpec compares revisions and counts.
func (e *Engine) planSpec(r state.Reader, d *core.Declared) (core.ServicePlan, error) {
	digest, err := core.DigestJSON(d.Spec.WithoutPins())
	if err != nil {
		return core.ServicePlan{}, err
	}
	sp := core.ServicePlan{
		Service: d.Name, Action: core.ActionCreate, Seq: state.Services.Seq(r, d.Name), To: 1,
		Count: d.Count, Digest: digest, Strategy: d.Spec.Rollout.Strategy, Creates: d.Count,
	}
	if d.Spec.Ensemble != nil {
		sp.Ensemble = d.Spec.Ensemble.Name
	}
	svc, exists := state.Services.Get(r, d.Name)
	if !exists {
		sp.Diff, sp.Tasks = e.diff(nil, &d.Spec), planning.TaskLines(&d.Spec)
		return sp, nil
	}
	if svc.Deleting {
		return sp, core.Errorf(core.CodeConflict, "service %q is being deleted", d.Name).WithObject(core.KindService, d.Name).
			WithHint("wait until `%s` no longer finds it, then apply again", core.Command("service show", d.Name))
	}
	sp.From, sp.Action, sp.To, sp.FromCount = svc.Revision, core.ActionUpdate, svc.Revisions+1, svc.Count
	wanted, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	stored := spec.Complete(&wanted.Spec, e.schemas)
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
		sp.Rollout = state.CurrentRollout(r, d.Name)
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
	sp.Diff = e.diff(old, &d.Spec)
	sp.Tasks = planning.TaskLines(&d.Spec)
	sp.Replaces, sp.Creates = replacedInstances(r, &svc, sp.To, d.Count)
	sp.MaxSurge, sp.MaxUnavailable = d.Spec.Rollout.MaxSurge, d.Spec.Rollout.MaxUnavailable
	sp.Canary, sp.Analysis, sp.Approval = d.Spec.Rollout.Canary, d.Spec.Rollout.Analysis, d.Spec.Rollout.Approval
	return sp, nil
}

// replacedInstances returns the instances that a rollout to revision to replaces, and how many it creates. It reuses
// existing instances of revision to.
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

func (e *Engine) diff(old, next *core.Spec) []core.Diff {
	return spec.Diff(old, next, spec.Sensitive(e.schemas, old, next))
}

// admitPlan is the stage admit. It adds the verdicts and warnings of the rules to the plan.
func admitPlan(ctx context.Context, a *attempt) error {
	p := admission.NewProposal(ctx, a.Meta)
	p.AddSet(a.Set, &a.plan)
	p.Quiet, p.InScope, p.Prunes = a.Quiet, a.inScope, a.Prunes
	p.Signatures, p.Environments = a.Signatures, a.joined.member
	err := a.engine.admit(a.r, p)
	if err != nil && (!a.onlyPlan || !admission.IsRefusal(err)) { // a plan has the verdicts of policies instead
		return err
	}
	p.AddVerdicts(&a.plan)
	a.asked = p
	return nil
}
