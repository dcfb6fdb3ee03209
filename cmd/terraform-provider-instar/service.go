package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// serviceResource is the resource instar_service.
type serviceResource struct{ connection }

var (
	_ resource.ResourceWithConfigure   = (*serviceResource)(nil)
	_ resource.ResourceWithImportState = (*serviceResource)(nil)
	_ resource.ResourceWithModifyPlan  = (*serviceResource)(nil)
)

type serviceModel struct {
	declaration
	Configs  types.Map    `tfsdk:"configs"`
	Timeout  types.String `tfsdk:"timeout"`
	Reason   types.String `tfsdk:"reason"`
	Revision types.Int64  `tfsdk:"revision"`
}

func (*serviceResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "instar_service"
}

// declarationAttributes are the attributes of declaration.
func declarationAttributes(what string) map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"name": schema.StringAttribute{
			Required: true, Description: "The name of the " + what + " in the files.",
			PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
		},
		"files": schema.ListAttribute{
			Required: true, ElementType: types.StringType,
			Description: "Files or folders with declarations, as for `instar apply`.",
		},
		"variables": schema.MapAttribute{
			Optional: true, ElementType: types.StringType, Description: "Values of the variables that the files declare.",
		},
	}
}

func (*serviceResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := declarationAttributes("service")
	attributes["configs"] = schema.MapAttribute{
		Optional: true, ElementType: types.StringType,
		Description: "Contents of configs that the service mounts, by name, in addition to those in the files.",
	}
	attributes["timeout"] = schema.StringAttribute{
		Optional: true, Description: "How long apply waits for a rollout, such as 30m. By default until it ends.",
	}
	attributes["reason"] = schema.StringAttribute{Optional: true, Description: "The reason for changes in the audit log."}
	attributes["revision"] = schema.Int64Attribute{Computed: true, Description: "The revision that serves."}
	resp.Schema = schema.Schema{
		Description: "A service with the configs that it mounts. Apply waits for its rollout, and fails with the " +
			"reason if the rollout does.",
		Attributes: attributes,
	}
}

func (r *serviceResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, func(ctx context.Context, m *serviceModel) error {
		return r.names.create(core.KindService, m.Name.ValueString(), func() error {
			return r.create(ctx, m, &resp.Diagnostics)
		})
	})
}

// create does not overwrite a service that serves. It accepts one that a failed or interrupted apply has left.
func (r *serviceResource) create(ctx context.Context, m *serviceModel, diags *diag.Diagnostics) error {
	view, err := r.api.Service(ctx, m.Name.ValueString(), 0)
	if err != nil && !core.IsNotFound(err) {
		return err
	}
	// A first revision that fails in its bake goes on serving.
	failed := view.Rollout != nil && view.Rollout.Rollout.Phase == core.RolloutFailed && view.Rollout.Rollout.From == 0
	if view.Service.Active > 0 && !view.Service.Deleting && !failed {
		set, _, err := m.service(ctx, r.api, m.Configs)
		if err != nil {
			return err
		}
		plan, err := r.api.PlanFor(ctx, m.Reason.ValueString(), set)
		if err != nil {
			return err
		}
		if plan.Changes() {
			return fmt.Errorf(
				"the service %s exists with another declaration; take it over with `terraform import`, or use another name", m.Name)
		}
	}
	return r.apply(ctx, m, diags)
}

func (r *serviceResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, func(ctx context.Context, m *serviceModel) error {
		return r.apply(ctx, m, &resp.Diagnostics)
	})
}

// apply declares the service, waits until the new revision serves, and sets m.Revision.
func (r *serviceResource) apply(ctx context.Context, m *serviceModel, diags *diag.Diagnostics) error {
	limit, err := m.waitLimit()
	if err != nil {
		return err
	}
	waiting := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("the timeout of %s has passed", limit))
		defer cancel()
	}
	set, _, err := m.service(ctx, r.api, m.Configs)
	if err != nil {
		return err
	}
	if err := r.waitUntilFree(waiting, m.Name.ValueString()); err != nil {
		return err
	}
	applied, err := r.api.Apply(ctx, client.Write{Reason: m.Reason.ValueString()}, set, nil)
	if err != nil {
		return err
	}
	if err := r.wait(waiting, applied.Rollouts, diags); err != nil {
		return err
	}
	view, err := r.api.Service(ctx, m.Name.ValueString(), 0)
	m.Revision = types.Int64Value(int64(view.Service.Active))
	return err
}

// waitLimit returns the attribute timeout; 0: there is none.
func (m *serviceModel) waitLimit() (time.Duration, error) {
	if m.Timeout.IsNull() {
		return 0, nil
	}
	limit, err := time.ParseDuration(m.Timeout.ValueString())
	if err != nil || limit <= 0 {
		return 0, fmt.Errorf("timeout: %s is not a valid duration (example: 30m)", m.Timeout)
	}
	return limit, nil
}

func (r *serviceResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m serviceModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || r.api == nil {
		return
	}
	view, err := r.api.Service(ctx, m.Name.ValueString(), 0)
	switch {
	case core.IsNotFound(err), err == nil && view.Service.Deleting:
		resp.State.RemoveResource(ctx)
	case err != nil:
		addError(&resp.Diagnostics, fmt.Sprintf("Service %q cannot be read", m.Name.ValueString()), err)
	default:
		m.Revision = types.Int64Value(int64(view.Service.Active))
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Delete returns when nothing of the service is left, so that a replacement can have its name and routes.
func (r *serviceResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m serviceModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	r.names.delete(core.KindService, m.Name.ValueString(), &resp.Diagnostics, func() error {
		if _, err := r.api.DeleteService(ctx, client.Write{Reason: m.Reason.ValueString()},
			m.Name.ValueString()); err != nil {
			return err
		}
		return poll(ctx, func() (bool, error) {
			_, err := r.api.Service(ctx, m.Name.ValueString(), 0)
			return false, err
		})
	})
}

func (*serviceResource) ImportState(
	ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse,
) {
	resource.ImportStatePassthroughID(ctx, path.Root("name"), req, resp)
}
