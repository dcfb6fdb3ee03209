package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// secretResource is the resource instar_secret.
type secretResource struct{ connection }

var (
	_ resource.ResourceWithConfigure   = (*secretResource)(nil)
	_ resource.ResourceWithImportState = (*secretResource)(nil)
	_ resource.ResourceWithModifyPlan  = (*secretResource)(nil)
)

type secretModel struct {
	Name     types.String `tfsdk:"name"`
	Value    types.String `tfsdk:"value"`
	Version  types.Int64  `tfsdk:"version"`
	Number   types.Int64  `tfsdk:"number"`
	Services types.Set    `tfsdk:"services"`
}

func (*secretResource) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = "instar_secret"
}

func (*secretResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		Description: "A secret. Terraform sends its value, and never stores it.",
		Attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{
				Required: true, Description: "The name of the secret.",
				PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
			},
			"value": schema.StringAttribute{
				Required: true, Sensitive: true, WriteOnly: true, Description: "The value. It is sent when version changes.",
			},
			"version": schema.Int64Attribute{
				Required: true, Description: "Your number of the value. Change it to send another value.",
			},
			"number": schema.Int64Attribute{Computed: true, Description: "The number that instar has given to the value."},
			"services": schema.SetAttribute{
				Required: true, ElementType: types.StringType, Description: "The services that may have the secret.",
			},
		},
	}
}

// ModifyPlan announces a change to the services that use the secret.
func (r *secretResource) ModifyPlan(
	ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse,
) {
	if r.api == nil || req.State.Raw.IsNull() || req.Plan.Raw.IsNull() || req.Plan.Raw.Equal(req.State.Raw) {
		return
	}
	var m secretModel
	var version types.Int64
	resp.Diagnostics.Append(req.Plan.GetAttribute(ctx, path.Root("version"), &version)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	view, err := r.api.Secret(ctx, m.Name.ValueString())
	if err == nil {
		var users []string
		for _, revision := range view.UsedBy {
			service, _, _ := strings.Cut(revision, "/")
			users = append(users, service)
			if !version.Equal(m.Version) {
				r.handover.warnOfSeveral(&resp.Diagnostics, service, "the secret "+m.Name.String())
			}
		}
		err = r.handover.announce(m.Name.ValueString(), users)
	}
	if err != nil && !core.IsNotFound(err) {
		addError(&resp.Diagnostics, fmt.Sprintf("The plan of secret %s has failed", m.Name), err)
	}
}

func (r *secretResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, func(ctx context.Context, m *secretModel) error {
		set := r.setFrom(req.Config, &resp.Diagnostics)
		return r.names.create(core.KindSecret, m.Name.ValueString(), func() error { return set(ctx, m) })
	})
}

func (r *secretResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	put(ctx, req.Plan, &resp.State, &resp.Diagnostics, r.setFrom(req.Config, &resp.Diagnostics))
}

// setFrom sets the secret to the value in a configuration, since a plan does not have it.
func (r *secretResource) setFrom(
	config tfsdk.Config, warnings *diag.Diagnostics,
) func(context.Context, *secretModel) error {
	return func(ctx context.Context, planned *secretModel) error {
		var m secretModel
		if diags := config.Get(ctx, &m); diags.HasError() {
			return fmt.Errorf("%s: %s", diags[0].Summary(), diags[0].Detail())
		}
		if err := r.set(ctx, &m, warnings); err != nil {
			return err
		}
		view, err := r.api.Secret(ctx, m.Name.ValueString())
		planned.Number = types.Int64Value(int64(view.Secret.Value))
		return err
	}
}

func (r *secretResource) set(ctx context.Context, m *secretModel, warnings *diag.Diagnostics) error {
	value := core.NewSecretValue{Value: []byte(m.Value.ValueString()), Services: []string{}}
	if diags := m.Services.ElementsAs(ctx, &value.Services, false); diags.HasError() {
		return fmt.Errorf("services: %s", diags[0].Detail())
	}
	if len(value.Services) == 0 { // the daemon would keep the previous services
		return errors.New("services is empty; name at least one service, or remove the secret")
	}
	var applied core.Applied
	err := r.handover.set(m.Name.ValueString(), func(later []string) (err error) {
		value.LaterFor = later
		applied, err = r.api.SetSecret(ctx, client.Write{}, m.Name.ValueString(), value)
		return err
	})
	if err != nil {
		return err
	}
	return r.wait(ctx, applied.Rollouts, warnings)
}

func (r *secretResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m secretModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || r.api == nil {
		return
	}
	view, err := r.api.Secret(ctx, m.Name.ValueString())
	switch {
	case core.IsNotFound(err), err == nil && !view.Secret.Removed.IsZero():
		resp.State.RemoveResource(ctx)
	case err != nil:
		addError(&resp.Diagnostics, fmt.Sprintf("Secret %q cannot be read", m.Name.ValueString()), err)
	default:
		services, diags := types.SetValueFrom(ctx, types.StringType, view.Secret.Services)
		resp.Diagnostics.Append(diags...)
		m.Services = services
		if number := types.Int64Value(int64(view.Secret.Value)); !number.Equal(m.Number) {
			m.Number, m.Version = number, types.Int64Null() // the value is not that of terraform, so the next apply sends it
		}
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

func (r *secretResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m secretModel
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	r.names.delete(core.KindSecret, m.Name.ValueString(), &resp.Diagnostics, func() error {
		_, err := r.api.RemoveSecret(ctx, client.Write{}, m.Name.ValueString(), 0)
		if core.IsConflict(err) {
			return fmt.Errorf("%s\n\nTo go on now, replace the resource by a `removed` block with `destroy = false`, "+
				"and run `instar secret remove %s` later",
				describe(err), m.Name.ValueString())
		}
		return err
	})
}

func (*secretResource) ImportState(
	ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse,
) {
	resource.ImportStatePassthroughID(ctx, path.Root("name"), req, resp)
}
