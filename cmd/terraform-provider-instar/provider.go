package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/cmd/internal/credential"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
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
			"address": schema.StringAttribute{
				Optional: true,
				Description: "unix:///PATH or https://HOST:PORT; commas separate several voters. By default INSTAR_ADDR, " +
					"or the socket of an instard on this machine.",
			},
			"token": schema.StringAttribute{
				Optional: true, Sensitive: true,
				Description: "A token of `instar token create`. By default INSTAR_TOKEN, or the file INSTAR_TOKEN_FILE.",
			},
			"ca_digest": schema.StringAttribute{
				Optional: true,
				Description: "The SHA-256 digest of the cluster's CA. By default INSTAR_CA_DIGEST, or the " +
					"certificate in INSTAR_CA_FILE.",
			},
		},
	}
}

func (instarProvider) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	var m providerModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if !req.Config.Raw.IsFullyKnown() {
		return // a default could be another cluster; terraform configures the provider again before it applies
	}
	api, err := m.connect()
	if err != nil {
		addError(&resp.Diagnostics, "The configuration of instar is not valid", err)
		return
	}
	resp.ResourceData, resp.DataSourceData = connection{
		api: api, names: &names{}, handover: newHandover(api.Address()),
	}, api
}

// connect makes the client. What the block does not set comes from the same environment variables as for the command
// instar.
func (m *providerModel) connect() (*client.Client, error) {
	o := client.Options{
		Address:  cmp.Or(m.Address.ValueString(), client.Discover(os.Getenv(client.EnvAddress))),
		CADigest: cmp.Or(m.CADigest.ValueString(), os.Getenv("INSTAR_CA_DIGEST")),
		Version:  version,
	}
	if path := os.Getenv("INSTAR_CA_FILE"); path != "" && o.CADigest == "" {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("INSTAR_CA_FILE: %w", err)
		}
		o.CA = string(text)
	}

	if err := credential.Apply(&o); err != nil && m.Token.IsNull() {
		return nil, err
	}
	if !m.Token.IsNull() {
		o.Token = strings.TrimSpace(m.Token.ValueString())
		if o.Token == "" {
			return nil, errors.New("token is empty. To use the identity of the environment, leave it out, or set it to null")
		}
	}
	return client.Open(o)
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
type connection struct {
	api      *client.Client
	names    *names
	handover *handover
}

func (c *connection) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	*c, _ = req.ProviderData.(connection) // nil while terraform only validates
}

// addError adds an error of the daemon with its hint.
func addError(diags *diag.Diagnostics, summary string, err error) {
	diags.AddError(summary, describe(err))
}

// describe returns the message of an error with its hint.
func describe(err error) string {
	if e, ok := core.AsError(err); ok && e.Hint != "" {
		return err.Error() + "\n\n" + e.Hint
	}
	return err.Error()
}

// put applies what terraform has planned for a resource, and stores the result. After an error the state does not
// change: a new resource is not in it then, or terraform would delete it before the next attempt.
func put[M any](
	ctx context.Context, plan tfsdk.Plan, state *tfsdk.State, diags *diag.Diagnostics,
	apply func(context.Context, *M) error,
) {
	var m M
	diags.Append(plan.Get(ctx, &m)...)
	if diags.HasError() {
		return
	}
	if err := apply(ctx, &m); err != nil {
		addError(diags, "The change has failed", err)
		return
	}
	diags.Append(state.Set(ctx, &m)...)
}
