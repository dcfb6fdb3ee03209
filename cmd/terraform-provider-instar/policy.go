package main

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// policyResource is the resource instar_policy.
type policyResource struct{ connection }

var (
	_ resource.ResourceWithConfigure   = (*policyResource)(nil)
	_ resource.ResourceWithImportState = (*policyResource)(nil)
	_ resource.ResourceWithModifyPlan  = (*policyResource)(nil)
)

type policyModel struct {
	declaration
	Version types.Int64 `tfsdk:"version"`
}

func (*policyResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "instar_policy"
}

func (*policyResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := declarationAttributes("policy")
	attributes["version"] = schema.Int64Attribute{Computed: true, Description: "The version that is in force."}
	resp.Schema = schema.Schema{Description: "A policy.", Attributes: attributes}
}

// ModifyPlan asks the daemon whether the declaration changes anything.
func (r *policyResource) ModifyPlan(
	ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse,
) {
	if req.Plan.Raw.IsNull() || req.State.Raw.IsNull() || r.api == nil {
		return // it is created or deleted
	}
	var planned, now policyModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &planned)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &now)...)
	if resp.Diagnostics.HasError() {
		return
	}
	version := types.Int64Unknown()
	if req.Config.Raw.IsFullyKnown() {
		declared, err := planned.policy(ctx)
		var plan core.PolicyPlan
		if err == nil {
			plan, err = r.api.PlanPolicies(ctx, declared)
		}
		switch {
		case core.IsNotFound(err): // the same apply may write the files, and a destroy needs none
			resp.Diagnostics.AddWarning(fmt.Sprintf("Policy %s cannot be applied yet", planned.Name), describe(err))
		case err != nil:
			addError(&resp.Diagnostics, fmt.Sprintf("The plan of policy %q has failed", planned.Name.ValueString()), err)
			return
		case !plan.Changes() && req.Plan.Raw.Equal(req.State.Raw):
			version = now.Version
		}
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("version"), version)...)
}

func (r *policyResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, func(ctx context.Context, m *policyModel) error {
		return r.names.create(core.KindPolicy, m.Name.ValueString(), func() error { return r.apply(ctx, m) })
	})
}

func (r *policyResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, r.apply)
}

func (r *policyResource) apply(ctx context.Context, m *policyModel) error {
	declared, err := m.policy(ctx)
	if err != nil {
		return err
	}
	if _, err := r.api.ApplyPolicies(ctx, client.Write{}, declared, nil); err != nil {
		return err
	}
	return r.read(ctx, m)
}

func (r *policyResource) read(ctx context.Context, m *policyModel) error {
	view, err := r.api.Policy(ctx, m.Name.ValueString(), 0)
	m.Version = types.Int64Value(int64(view.Policy.Version))
	return err
}

func (r *policyResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m policyModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || r.api == nil {
		return
	}
	err := r.read(ctx, &m)
	switch {
	case core.IsNotFound(err):
		resp.State.RemoveResource(ctx)
	case err != nil:
		addError(&resp.Diagnostics, fmt.Sprintf("Policy %q cannot be read", m.Name.ValueString()), err)
	default:
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

func (r *policyResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m policyModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	r.names.delete(core.KindPolicy, m.Name.ValueString(), &resp.Diagnostics, func() error {
		_, err := r.api.DeletePolicy(ctx, client.Write{}, m.Name.ValueString())
		return err
	})
}

func (*policyResource) ImportState(
	ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse,
) {
	resource.ImportStatePassthroughID(ctx, path.Root("name"), req, resp)
}
