// Package statusapi has the operations of the API that report on the whole cluster: its status, drift, load and
// metrics, and the streams of changes and events.
package statusapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/server/deployapi"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Status has the operation that summarizes the cluster.
type Status struct {
	Node     string
	Version  string // of instard
	State    *state.State
	Views    deployapi.Views
	Problems *problems.Finder
	Origin   func() string // name/cluster-id/generation of the log, which a restore changes
	Leader   func() string // the leader's node name, or empty

	Addresses func(context.Context) []core.AddressView       // asks the members which addresses they hold
	Copies    func(context.Context) []core.VolumeReplicaView // asks them for the ages of their copies of volumes
}

// Routes returns the operations.
func (h Status) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "status", Path: "GET /v1/status",
			Summary: "Summary of the cluster",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.status),
	}
}

// status returns the status as the caller may read it.
func (h Status) status(ctx context.Context, _ *struct{}) (core.Status, error) {
	v, caller := h.State.View(), route.ReaderOf(ctx)
	out := core.Status{
		Node: h.Node, Version: h.Version, Origin: h.Origin(), Leader: h.Leader(), Seq: v.Seq(),
		Nodes: []core.Node{}, Services: []core.ServiceView{}, AsOf: h.Problems.AsOf(),
		Risks: h.Problems.Blocking(v), // they concern all services, so every caller sees them
	}
	if len(out.Risks) == 0 {
		out.Risks = route.Readable(caller, h.Problems.All(ctx, v))
	}
	out.Addresses = h.Addresses(ctx)
	out.Risks = append(problems.OfAddresses(out.Addresses), out.Risks...)
	for _, n := range state.Nodes.All(v) {
		out.Nodes = append(out.Nodes, n)
	}
	for _, svc := range state.Services.All(v) {
		out.Services = append(out.Services, h.Views.Service(v, svc))
	}
	out.Services = route.Readable(caller, out.Services)
	out.Copies = route.Readable(caller, h.Copies(ctx))
	return out, nil
}
