package main

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core/api/client"
)

// dataConnection is the connection of a data source.
type dataConnection struct{ api *client.Client }

func (d *dataConnection) Configure(
	_ context.Context, req datasource.ConfigureRequest, _ *datasource.ConfigureResponse,
) {
	d.api, _ = req.ProviderData.(*client.Client) // nil while terraform only validates
}

// isConnected adds an error if the provider has no client.
func (d *dataConnection) isConnected(resp *datasource.ReadResponse) bool {
	if d.api == nil {
		resp.Diagnostics.AddError("The configuration of the provider is not known yet",
			"Add depends_on with the resource that has the address, so that this is read during the apply.")
	}
	return d.api != nil
}

// serviceData is the data source instar_service.
type serviceData struct{ dataConnection }

var _ datasource.DataSourceWithConfigure = (*serviceData)(nil)

type serviceDataModel struct {
	Name     types.String `tfsdk:"name"`
	Revision types.Int64  `tfsdk:"revision"`
	Count    types.Int64  `tfsdk:"instances"`
	Healthy  types.Int64  `tfsdk:"healthy"`
	Routes   types.Map    `tfsdk:"routes"`
}

func (*serviceData) Metadata(_ context.Context, _ datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = "instar_service"
}

func (*serviceData) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = schema.Schema{
		Description: "What serves now.",
		Attributes: map[string]schema.Attribute{
			"name":      schema.StringAttribute{Required: true, Description: "The name of the service."},
			"revision":  schema.Int64Attribute{Computed: true, Description: "The revision that serves."},
			"instances": schema.Int64Attribute{Computed: true, Description: "The desired number of instances."},
			"healthy":   schema.Int64Attribute{Computed: true, Description: "The number of healthy instances."},
			"routes": schema.MapAttribute{
				Computed: true, ElementType: types.StringType, Description: "Where each route listens, by name.",
			},
		},
	}
}

func (d *serviceData) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var m serviceDataModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || !d.isConnected(resp) {
		return
	}
	view, err := d.api.Service(ctx, m.Name.ValueString(), 0)
	if err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("Service %q cannot be read", m.Name.ValueString()), err)
		return
	}
	routes := map[string]string{}
	for i := range view.Routes {
		routes[view.Routes[i].Name] = view.Routes[i].Listen
	}
	m.Revision, m.Count, m.Healthy = types.Int64Value(int64(view.Service.Active)),
		types.Int64Value(int64(view.Service.Count)), types.Int64Value(int64(view.Healthy))
	values, diags := types.MapValueFrom(ctx, types.StringType, routes)
	resp.Diagnostics.Append(diags...)
	m.Routes = values
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// nodesData is the data source instar_nodes.
type nodesData struct{ dataConnection }

type nodeModel struct {
	Version string            `tfsdk:"version"`
	API     string            `tfsdk:"api"`
	Labels  map[string]string `tfsdk:"labels"`
}

func (*nodesData) Metadata(_ context.Context, _ datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = "instar_nodes"
}

func (*nodesData) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	node := schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
		"version": schema.StringAttribute{Computed: true, Description: "The version of instard."},
		"api":     schema.StringAttribute{Computed: true, Description: "The URL of its API; empty if it has only a socket."},
		"labels":  schema.MapAttribute{Computed: true, ElementType: types.StringType, Description: "Its labels."},
	}}
	resp.Schema = schema.Schema{
		Description: "The nodes of the cluster.",
		Attributes: map[string]schema.Attribute{
			"nodes": schema.MapNestedAttribute{Computed: true, NestedObject: node, Description: "By name."},
		},
	}
}

func (d *nodesData) Read(ctx context.Context, _ datasource.ReadRequest, resp *datasource.ReadResponse) {
	if !d.isConnected(resp) {
		return
	}
	all, err := readPages(ctx, d.api.Nodes)
	if err != nil {
		addError(&resp.Diagnostics, "The nodes cannot be read", err)
		return
	}
	nodes := map[string]nodeModel{}
	for _, n := range all {
		if n.Labels == nil {
			n.Labels = map[string]string{} // lookup() fails for null
		}
		nodes[n.Name] = nodeModel{n.Version, n.API, n.Labels}
	}
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("nodes"), nodes)...)
}
