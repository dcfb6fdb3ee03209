package main

import (
	"context"
	"fmt"
	"strings"
	"time"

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
		"files":     schema.ListAttribute{Required: true, ElementType: types.StringType, Description: "Files or folders with declarations, as for `instar apply`."},
		"variables": schema.MapAttribute{Optional: true, ElementType: types.StringType, Description: "Values of the variables that the files declare."},
	}
}

func (*serviceResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := declarationAttributes("service")
	attributes["configs"] = schema.MapAttribute{Optional: true, ElementType: types.StringType, Description: "Contents of configs that the service mounts, by name, in addition to those in the files."}
	attributes["timeout"] = schema.StringAttribute{Optional: true, Description: "How long apply waits for a rollout, such as 30m. By default until it ends."}
	attributes["reason"] = schema.StringAttribute{Optional: true, Description: "The reason for changes in the audit log."}
	attributes["revision"] = schema.Int64Attribute{Computed: true, Description: "The revision that serves."}
	resp.Schema = schema.Schema{
		Description: "A service with the configs that it mounts. Apply waits for its rollout, and fails with the reason if the rollout does.",
		Attributes:  attributes,
	}
}

// ModifyPlan asks the daemon whether the declaration changes anything. The files may have changed, or the service.
func (r *serviceResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() || req.State.Raw.IsNull() || r.api == nil {
		return // it is created or deleted
	}
	if !req.Config.Raw.IsFullyKnown() {
		return // terraform plans an update, with an unknown revision
	}
	var planned serviceModel
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &planned)...); resp.Diagnostics.HasError() {
		return
	}
	changes, err := r.hasChanges(ctx, &planned)
	if e, ok := core.AsError(err); ok && strings.HasPrefix(e.Object, string(core.KindSecret)+"/") {
		resp.Diagnostics.AddWarning("The service cannot use a secret yet", err.Error()+". That is no problem if this apply sets the secret first.")
		changes, err = true, nil
	}
	if err == nil && !changes {
		changes, err = r.isChanging(ctx, planned.Name.ValueString())
	}
	if err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("The plan of service %q has failed", planned.Name.ValueString()), err)
	} else if changes {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("revision"), types.Int64Unknown())...)
	}
}

// hasChanges reports whether the declaration differs from the service in the cluster.
func (r *serviceResource) hasChanges(ctx context.Context, m *serviceModel) (bool, error) {
	set, err := m.service(ctx, r.api, m.Configs)
	if err != nil {
		return false, err
	}
	plan, err := r.api.PlanFor(ctx, m.Reason.ValueString(), set)
	return plan.Changes(), err
}

// isChanging reports whether a rollout has not brought its revision into service yet. Then there is something to wait for.
func (r *serviceResource) isChanging(ctx context.Context, name string) (bool, error) {
	view, err := r.api.Service(ctx, name, 0)
	if err != nil || view.Rollout == nil {
		return false, err
	}
	phase := view.Rollout.Rollout.Phase
	return !phase.Good() && !phase.Over(), nil
}

func (r *serviceResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, r.create)
}

// create does not overwrite a service that serves. It accepts one that a failed or interrupted apply has left.
func (r *serviceResource) create(ctx context.Context, m *serviceModel) error {
	view, err := r.api.Service(ctx, m.Name.ValueString(), 0)
	if err != nil && !core.IsNotFound(err) {
		return err
	}
	// A first revision that fails in its bake goes on serving.
	failed := view.Rollout != nil && view.Rollout.Rollout.Phase == core.RolloutFailed && view.Rollout.Rollout.From == 0
	if view.Service.Active > 0 && !view.Service.Deleting && !failed {
		differs, err := r.hasChanges(ctx, m)
		if err != nil {
			return err
		}
		if differs {
			return fmt.Errorf("the service %s exists with another declaration; take it over with `terraform import`, or use another name", m.Name)
		}
	}
	return r.apply(ctx, m)
}

func (r *serviceResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, r.apply)
}

// apply declares the service, waits until the new revision serves, and sets m.Revision.
func (r *serviceResource) apply(ctx context.Context, m *serviceModel) error {
	waiting, cancel, err := m.withTimeout(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	set, err := m.service(ctx, r.api, m.Configs)
	if err != nil {
		return err
	}
	applied, err := r.api.Apply(ctx, client.Write{Reason: m.Reason.ValueString()}, set, nil)
	if err != nil {
		return err
	}
	if err := r.wait(waiting, applied.Rollouts); err != nil {
		return err
	}
	view, err := r.api.Service(ctx, m.Name.ValueString(), 0)
	m.Revision = types.Int64Value(int64(view.Service.Active))
	return err
}

// withTimeout limits a context by the attribute timeout.
func (m *serviceModel) withTimeout(ctx context.Context) (context.Context, context.CancelFunc, error) {
	if m.Timeout.IsNull() {
		return ctx, func() {}, nil
	}
	limit, err := time.ParseDuration(m.Timeout.ValueString())
	if err != nil || limit <= 0 {
		return nil, nil, fmt.Errorf("timeout: %s is not a valid duration (example: 30m)", m.Timeout)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the timeout of %s has passed", limit))
	return ctx, cancel, nil
}

func (r *serviceResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m serviceModel
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() || r.api == nil {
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
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	_, err := r.api.DeleteService(ctx, client.Write{Reason: m.Reason.ValueString()}, m.Name.ValueString())
	if err == nil {
		err = poll(ctx, func() (bool, error) {
			_, err := r.api.Service(ctx, m.Name.ValueString(), 0)
			return false, err
		})
	}
	if !core.IsNotFound(err) {
		addError(&resp.Diagnostics, fmt.Sprintf("Service %q is not deleted", m.Name.ValueString()), err)
	}
}

func (*serviceResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("name"), req, resp)
}
