package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
)

// ModifyPlan asks the daemon whether the declaration changes anything. The files may have changed, or the service.
func (r *serviceResource) ModifyPlan(
	ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse,
) {
	if req.Plan.Raw.IsNull() || r.api == nil {
		return // it is deleted, or terraform plans it with an unknown revision
	}
	var planned serviceModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &planned)...)
	if resp.Diagnostics.HasError() {
		return
	}
	secrets := r.handover.begin(planned.Name.ValueString())
	changes := !req.Config.Raw.IsFullyKnown() || r.hasChanges(ctx, req, resp, &planned)
	if changes {
		r.handover.warnOfSeveral(&resp.Diagnostics, planned.Name.ValueString(), "the service")
	}
	if resp.Diagnostics.HasError() || !changes && len(secrets) < 2 { // a single secret rolls its value out itself
		return
	}
	if err := r.handover.take(planned.Name.ValueString(), secrets); err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("The plan of service %s has failed", planned.Name), err)
		return
	}
	if req.Config.Raw.IsFullyKnown() { // otherwise terraform has planned an unknown revision
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("revision"), types.Int64Unknown())...)
	}
}

// hasChanges reports whether the service must be applied for its own sake. It adds the errors and warnings of its plan
// to resp.
func (r *serviceResource) hasChanges(
	ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, planned *serviceModel,
) bool {
	if _, err := planned.waitLimit(); err != nil {
		resp.Diagnostics.AddAttributeError(path.Root("timeout"), "The timeout is not valid", err.Error())
		return false
	}
	changes, err := r.plan(ctx, planned, &resp.Diagnostics)
	switch {
	case err != nil && (req.State.Raw.IsNull() || core.IsNotFound(err)):
		// The same apply may write the files, build the artifact or start the cluster. A destroy also begins with this
		// plan, and needs no files.
		resp.Diagnostics.AddWarning(fmt.Sprintf("Service %s cannot be applied yet", planned.Name), describe(err))
	case err != nil:
		addError(&resp.Diagnostics, fmt.Sprintf("The plan of service %s has failed", planned.Name), err)
	}
	return changes || err != nil
}

// plan reports whether an apply has something to change or to wait for. It adds what `instar plan` would show as
// warnings, because terraform itself does not see into the files.
func (r *serviceResource) plan(ctx context.Context, m *serviceModel, diags *diag.Diagnostics) (bool, error) {
	set, notes, err := m.service(ctx, r.api, m.Configs)
	if err != nil {
		return false, err
	}
	plan, err := r.api.PlanFor(ctx, m.Reason.ValueString(), set)
	waits := err != nil && r.lacksOthers(ctx, &set.Services[0].Spec, err)
	switch {
	case waits && m.Revision.IsUnknown():
		// A new service usually comes with its secrets and neighbours.
	case waits:
		notes = append(notes, err.Error()+". That is not a problem if this apply creates it first.")
	case err != nil:
		return false, err
	}
	for i := range plan.Services {
		notes = append(notes, describePlan(&plan.Services[i])...)
	}
	if len(notes) > 0 {
		diags.AddWarning(fmt.Sprintf("The plan of service %s", m.Name), strings.Join(notes, "\n\n"))
	}
	if waits || plan.Changes() {
		return true, nil
	}
	return r.isChanging(ctx, m.Name.ValueString())
}

// lacksOthers reports whether a plan has failed for a secret or a service that another resource may create.
func (r *serviceResource) lacksOthers(ctx context.Context, s *core.Spec, err error) bool {
	if e, ok := core.AsError(err); ok && strings.HasPrefix(e.Object, string(core.KindSecret)+"/") {
		return true
	}
	others := slices.Clone(s.DependsOn)
	for _, call := range s.Calls {
		others = append(others, call.Service)
	}
	return slices.ContainsFunc(others, func(name string) bool {
		_, err := r.api.Service(ctx, name, 0)
		return core.IsNotFound(err)
	})
}

// describePlan returns the warnings of a plan, and the attributes that change. It has no values, because a provider
// does not know which of them come from sensitive variables.
func describePlan(p *core.ServicePlan) []string {
	notes := slices.Clone(p.Warnings)
	if p.Action == core.ActionNone || p.Action == core.ActionCreate {
		return notes
	}
	var changed []string
	for _, d := range p.Diff {
		changed = append(changed, d.Path)
	}
	if p.FromCount != p.Count {
		changed = append(changed, fmt.Sprintf("count (%d to %d)", p.FromCount, p.Count))
	}
	if len(changed) > 0 {
		notes = append(notes,
			fmt.Sprintf("It changes %s. Instances to replace: %d.", strings.Join(changed, ", "), len(p.Replaces)))
	}
	return notes
}

// isChanging reports whether a rollout has not brought its revision into service yet. Then there is something to wait
// for.
func (r *serviceResource) isChanging(ctx context.Context, name string) (bool, error) {
	view, err := r.api.Service(ctx, name, 0)
	if err != nil || view.Rollout == nil {
		return false, err
	}
	phase := view.Rollout.Rollout.Phase
	return !phase.Good() && !phase.Over(), nil
}
