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

// Status has the operations that summarize the cluster.
type Status struct {
	Node     string
	Version  string // of instard
	State    *state.State
	Views    deployapi.Views
	Problems *problems.Finder
	Origin   func() string // name/cluster-id/generation of the log, which a restore changes
	Leader   func() string // the leader's node name, or empty

	Copies func(context.Context) []core.VolumeReplicaView // asks the members for the ages of their copies of volumes
}

// Routes returns the operations.
func (h Status) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "status", Path: "GET /v1/status",
			Summary: "Summary of the cluster",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.status),
		route.JSON(route.Operation{
			ID: "list-problems", Path: "GET /v1/problems",
			Summary: "What needs an operator, worst first",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindProblem}, Ensembles: true,
		}, h.problems),
		route.JSON(route.Operation{
			ID: "list-usage", Path: "GET /v1/usage",
			Summary: "CPU, memory and disks of the machines that answer",
			Roles:   route.Everyone, Scope: route.NoService,
		}, h.usage),
	}
}

// status returns the status as the caller may read it.
func (h Status) status(ctx context.Context, _ *struct{}) (core.Status, error) {
	v, caller := h.State.View(), route.ReaderOf(ctx)
	out := core.Status{
		Node: h.Node, Version: h.Version, Origin: h.Origin(), Leader: h.Leader(), Seq: v.Seq(),
		Nodes: []core.Node{}, Services: []core.ServiceView{}, AsOf: h.Problems.AsOf(),
	}
	list := h.Problems.List(ctx, v)
	out.Addresses, out.Risks = list.Addresses, list.For(caller)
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

type problemsInput struct {
	Service string `query:"service" maxLength:"63" doc:"Only those that affect this service; empty: all"`
}

func (h Status) problems(ctx context.Context, in *problemsInput) (core.Page[core.Risk], error) {
	v, caller := h.State.View(), route.ReaderOf(ctx)
	if err := caller.CheckRead(in.Service); err != nil {
		return core.Page[core.Risk]{}, err
	}
	out := core.Page[core.Risk]{Items: h.Problems.List(ctx, v).For(caller), Seq: v.Seq()}
	if in.Service == "" {
		return out, nil
	}

	services := state.ServicesNamed(v, in.Service)
	_, err := state.Services.Find(v, services[0])
	out.Items = problems.Affecting(v, services, out.Items)
	return out, err
}

func (h Status) usage(ctx context.Context, _ *struct{}) (core.Page[core.MachineUsage], error) {
	out := core.Page[core.MachineUsage]{Items: []core.MachineUsage{}, Seq: h.State.View().Seq()}
	for _, report := range h.Problems.Hosts(ctx) {
		out.Items = append(out.Items, report.Usage)
	}
	return out, nil
}
