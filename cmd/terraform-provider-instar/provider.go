package main

import (
	"cmp"
	"context"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

type instarProvider struct{}

func newProvider() provider.Provider { return instarProvider{} }

// providerModel is the provider block.
type providerModel struct {
	Address  types.String `tfsdk:"address"`
	Token    types.String `tfsdk:"token"`
	CADigest types.String `tfsdk:"ca_digest"`
}

func (instarProvider) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName, resp.Version = "instar", version
}

func (instarProvider) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema = schema.Schema{
		Description: "Declares services, policies and secrets of an instar cluster.",
		Attributes: map[string]schema.Attribute{
			"address":   schema.StringAttribute{Optional: true, Description: "unix:///PATH or https://HOST:PORT. By default INSTAR_ADDR, or the socket of an instard on this machine."},
			"token":     schema.StringAttribute{Optional: true, Sensitive: true, Description: "A token of `instar token create`. By default INSTAR_TOKEN."},
			"ca_digest": schema.StringAttribute{Optional: true, Description: "The SHA-256 digest of the cluster's CA. By default INSTAR_CA_DIGEST."},
		},
	}
}

func (instarProvider) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	var m providerModel
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	if !req.Config.Raw.IsFullyKnown() {
		return // a default could be another cluster; terraform configures the provider again before it applies
	}
	api, err := client.Open(client.Options{
		Address:  cmp.Or(m.Address.ValueString(), client.Discover(os.Getenv(client.EnvAddress))),
		Token:    cmp.Or(m.Token.ValueString(), os.Getenv("INSTAR_TOKEN")),
		CADigest: cmp.Or(m.CADigest.ValueString(), os.Getenv("INSTAR_CA_DIGEST")),
		Version:  version,
	})
	if err != nil {
		addError(&resp.Diagnostics, "The configuration of instar is not valid", err)
		return
	}
	resp.ResourceData, resp.DataSourceData = api, api
}

func (instarProvider) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{
		func() resource.Resource { return &serviceResource{} },
		func() resource.Resource { return &policyResource{} },
		func() resource.Resource { return &secretResource{} },
	}
}

func (instarProvider) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{
		func() datasource.DataSource { return &serviceData{} },
		func() datasource.DataSource { return &nodesData{} },
	}
}

// connection has the client that Configure has made. It is nil during a plan that does not know the address yet.
type connection struct{ api *client.Client }

func (c *connection) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	c.api, _ = req.ProviderData.(*client.Client) // nil while terraform only validates
}

// addError adds an error of the daemon with its hint.
func addError(diags *diag.Diagnostics, summary string, err error) {
	text := err.Error()
	if e, ok := core.AsError(err); ok && e.Hint != "" {
		text += "\n\n" + e.Hint
	}
	diags.AddError(summary, text)
}

// put applies what terraform has planned for a resource, and stores the result. After an error the state does not change: a new resource
// is not in it then, or terraform would delete it before the next attempt.
func put[M any](ctx context.Context, plan tfsdk.Plan, state *tfsdk.State, diags *diag.Diagnostics, apply func(context.Context, *M) error) {
	var m M
	if diags.Append(plan.Get(ctx, &m)...); diags.HasError() {
		return
	}
	if err := apply(ctx, &m); err != nil {
		addError(diags, "The change has failed", err)
		return
	}
	diags.Append(state.Set(ctx, &m)...)
}
