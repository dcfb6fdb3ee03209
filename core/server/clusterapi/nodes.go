package clusterapi

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
)

// NodeCommands are the commands on nodes.
type NodeCommands interface {
	DrainNode(ctx context.Context, meta core.Meta, node string, undo bool) (core.Applied, error)
	InterruptNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error)
	RemoveUnknownNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error)
}

// Nodes has the operations on nodes and their drivers.
type Nodes struct {
	State    *state.State
	Commands NodeCommands
	Problems *problems.Finder
	Leader   func() string    // the leader's node name, or empty
	Steady   func() time.Time // the clock of deadlines

	Addresses func(context.Context) []core.AddressView // asks the members which addresses they hold
}

// NodeInput names a node.
type NodeInput struct {
	Node string `path:"node" maxLength:"63"`
}

type drainInput struct {
	route.WriteInput
	NodeInput
	Interrupt bool `query:"interrupt" doc:"Stop the instances that cannot move, after the others have left"`
}

type changeNodeInput struct {
	route.WriteInput
	NodeInput
}

// Routes returns the operations.
func (h Nodes) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-nodes", Path: "GET /v1/nodes",
			Summary: "Nodes with their targets",
			Roles:   route.Everyone, Scope: route.NoService, Shows: []core.Kind{core.KindNode},
		}, h.list),
		route.JSON(route.Operation{
			ID: "list-cluster-nodes", Path: "GET /v1/cluster/nodes",
			Summary: "Nodes with their membership and liveness",
			Roles:   route.Everyone, Scope: route.NoService,
			Shows: []core.Kind{core.KindMember, core.KindNodeStatus, core.KindMachine},
		}, h.listViews),
		route.JSON(route.Operation{
			ID: "show-cluster-node", Path: "GET /v1/cluster/nodes/{node}",
			Summary: "One node with its membership and liveness",
			Roles:   route.Everyone, Scope: route.NoService,
		}, h.show),
		route.JSON(route.Operation{
			ID: "show-node-settings", Path: "GET /v1/nodes/{node}/settings",
			Summary: "The settings and drivers that a node has last reported, without credentials",
			Roles:   route.LogReaders, Scope: route.WholeCluster, Shows: []core.Kind{core.KindNodeSettings},
		}, h.showSettings),
		route.JSON(route.Operation{
			ID: "list-drivers", Path: "GET /v1/drivers",
			Summary: "Published drivers with their targets",
			Roles:   route.Everyone, Scope: route.NoService, Shows: []core.Kind{core.KindDriver},
		}, h.listDrivers),
		route.Write(route.Operation{
			ID: "drain-node", Path: "POST /v1/nodes/{node}/drain",
			Summary: "Drain a node: replace its instances on other nodes, and place no new ones on it",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbNodeDrain,
			DuringRecovery: true,
		}, h.drain),
		route.Write(route.Operation{
			ID: "undrain-node", Path: "DELETE /v1/nodes/{node}/drain",
			Summary: "End the drain of a node",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbNodeUndrain,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *changeNodeInput) (core.Applied, error) {
			return h.Commands.DrainNode(ctx, meta, in.Node, true)
		}),
		route.JSON(route.Operation{
			ID: "show-drain", Path: "GET /v1/nodes/{node}/drain",
			Summary: "Progress of a node's drain",
			Roles:   route.Everyone, Scope: route.WholeCluster,
		}, h.showDrain),
	}
}

func (h Nodes) list(ctx context.Context, in *route.ListInput) (core.Page[core.Node], error) {
	v := h.State.View()
	return route.Page(ctx, *in, v.Seq(), state.Nodes.All(v)), nil
}

func (h Nodes) listViews(ctx context.Context, in *route.ListInput) (core.Page[core.NodeView], error) {
	v := h.State.View()
	return route.Page(ctx, *in, v.Seq(), h.nodeViews(v)), nil
}

func (h Nodes) show(_ context.Context, in *NodeInput) (core.NodeView, error) {
	for name, view := range h.nodeViews(h.State.View()) {
		if name == in.Node {
			return view, nil
		}
	}
	return core.NodeView{}, core.Errorf(core.CodeNotFound, "node %q does not exist", in.Node).
		WithObject(core.KindNode, in.Node)
}

func (h Nodes) showSettings(ctx context.Context, in *NodeInput) (core.NodeSettings, error) {
	v := h.State.View()
	settings, isRecorded := state.NodeSettings.Get(v, in.Node)
	if isRecorded {
		return settings, nil
	}

	if _, err := h.show(ctx, in); err != nil {
		return settings, err
	}
	if err := state.CheckLevel(v, "the record of settings", core.LevelVerified); err != nil {
		return settings, err
	}
	return settings, core.Errorf(core.CodeNotFound, "node %q has not reported its settings yet", in.Node).
		WithObject(core.KindNodeSettings, in.Node)
}

func (h Nodes) listDrivers(ctx context.Context, in *route.ListInput) (core.Page[core.DriverView], error) {
	v := h.State.View()
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Drivers.All(v), driverView(v))), nil
}

func (h Nodes) drain(ctx context.Context, meta core.Meta, in *drainInput) (core.Applied, error) {
	if in.Interrupt {
		return h.Commands.InterruptNode(ctx, meta, in.Node)
	}
	return h.Commands.DrainNode(ctx, meta, in.Node, false)
}

func (h Nodes) showDrain(ctx context.Context, in *NodeInput) (core.DrainView, error) {
	v := h.State.View()
	view, err := nodes.Drained(v, in.Node, h.Steady())
	if why := h.Problems.BlockedBy(v); why != "" {
		for i := range view.Left {
			view.Left[i].Waiting = why
		}
	}
	if view.Done {
		for _, address := range h.Addresses(ctx) {
			if slices.Contains(address.Holders, in.Node) {
				view.Addresses = append(view.Addresses, address.Address.Name)
				view.Done = h.Steady().Sub(view.Drain.Since) > vrrp.MoveLimit
			}
		}
	}
	return view, err
}

// nodeViews returns all members, and other nodes with a Node object, ordered by name.
func (h Nodes) nodeViews(v *state.View) iter.Seq2[string, core.NodeView] {
	views := map[string]core.NodeView{}
	for name, n := range state.Nodes.All(v) {
		views[name] = core.NodeView{Node: &n}
	}
	for name, m := range state.Members.All(v) {
		if _, ok := views[name]; !ok && m.State == core.MemberRemoved {
			continue
		}
		view := views[name]
		view.Member = &m
		views[name] = view
	}
	leader := h.Leader()
	return func(yield func(string, core.NodeView) bool) {
		for _, name := range slices.Sorted(maps.Keys(views)) {
			view := views[name]
			view.Name, view.Leader = name, name == leader
			if status, ok := state.NodeStatuses.Get(v, name); ok {
				view.Status = &status
			}
			if machine, ok := state.Machines.Get(v, name); ok {
				view.Machine = &machine
			}
			for _, inst := range state.Instances.By(v, state.ByNode, name) {
				if inst.Run == "" {
					view.Instances++
				}
			}
			if !yield(name, view) {
				return
			}
		}
	}
}

func driverView(v *state.View) func(core.Driver) core.DriverView {
	return func(d core.Driver) core.DriverView {
		out := core.DriverView{Driver: d}
		node, ok := state.Nodes.Get(v, d.Node)
		if !ok {
			return out
		}
		for _, t := range node.Targets {
			if t.Kind == d.Kind && t.Driver == d.Name {
				out.Targets = append(out.Targets, core.NodeTarget{Node: d.Node, Target: t})
			}
		}
		return out
	}
}
