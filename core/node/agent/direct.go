package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

func (a *Agent) directNetwork() core.DirectNetwork {
	network := links.FindNetwork(context.Background(), a.view(), a.cfg.Node, a.cfg.Relays == nil)
	published, _ := state.Nodes.Get(a.view(), a.cfg.Node)
	network.Gap = cmp.Or(a.cfg.Links.LastGap(), published.Direct.Gap)
	return network
}

func (w *worker) declaredSpec() *core.Spec {
	revision, _ := state.Revisions.Get(w.agent.view(), w.revisionID())
	return &revision.Spec
}

// addDirectPorts gives the direct ports their addresses. When it returns, they are closed to machines outside the
// cluster.
func (w *worker) addDirectPorts(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst := w.instance()
	for i, port := range w.declaredSpec().Ports {
		if !port.Direct {
			continue
		}
		if w.isTask() { // it may listen where the program does, which keeps its number
			port.Number = 0
		}

		at, err := w.agent.cfg.Links.Guard(ctx, &inst, port)
		if err != nil {
			return err
		}
		spec.Ports[i].Number, spec.Ports[i].Direct = links.InnerNumber(port, at), at.String()
	}
	return w.addNodeAddress(spec)
}

// addNodeAddress replaces instance.node_address in what the driver gets.
func (w *worker) addNodeAddress(spec *sdk.InstanceSpec) error {
	declared := w.declaredSpec()
	if !declared.HasDirectPort() {
		return nil
	}
	ip, err := w.nodeIP(declared)
	if err != nil {
		return err
	}
	fill := func(text string) string { return core.ReplaceNodeAddress(text, ip.String()) }

	spec.Env, spec.Command = maps.Clone(spec.Env), slices.Clone(spec.Command)
	for name, value := range spec.Env {
		spec.Env[name] = fill(value)
	}
	for i, argument := range spec.Command {
		spec.Command[i] = fill(argument)
	}
	for i := range min(len(spec.Mounts), len(declared.Mounts)) {
		if slices.Contains(declared.Mounts[i].Values, core.NodeAddressValue) {
			spec.Mounts[i].Data = []byte(fill(string(spec.Mounts[i].Data)))
		}
	}
	if len(spec.Config) > 0 {
		spec.Config = json.RawMessage(fill(string(spec.Config))) // an address needs no escapes in JSON
	}
	return nil
}

// nodeIP returns the node's address. An instance that runs keeps the one with which it was created (I3).
func (w *worker) nodeIP(declared *core.Spec) (netip.Addr, error) {
	addresses := w.currentStatus().Addresses
	for _, port := range declared.Ports {
		if at, err := netip.ParseAddrPort(addresses[port.Name]); err == nil && port.Direct {
			return at.Addr(), nil
		}
	}
	return links.OwnIP(w.agent.view(), w.agent.cfg.Node)
}

// targetsWithDirectPorts returns the compute targets of this node whose instances have direct ports.
func (a *Agent) targetsWithDirectPorts() map[targetKey]bool {
	view, targets := a.view(), map[targetKey]bool{}
	for _, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
		if revision.Spec.HasDirectPort() && !state.ComputeCan(view, inst.Driver, core.CapContainers) {
			targets[targetKey{inst.Driver, inst.Target}] = true
		}
	}
	return targets
}

// whyDirectIsBlocked says that the firewall keeps other nodes from the direct ports; empty: it does not.
func (a *Agent) whyDirectIsBlocked(rules *firewall.Rules) string {
	result := a.cfg.Links.JudgeDirect(rules)
	if result.Verdict != firewall.Blocked {
		return ""
	}
	return fmt.Sprintf("%s on node %s blocks the calls of other nodes to direct ports; run there: %s",
		result.Firewall, a.cfg.Node, result.Command)
}

// preferOwn lets the pools of a route prefer the instances of this node.
func (a *Agent) preferOwn(route *core.Route, pools []sdk.Pool) {
	view := a.view()
	for i := range pools {
		revision, _ := state.Revisions.Get(view, core.RevisionID(route.Service, pools[i].Revision))
		pools[i].Direct = revision.Spec.IsDirectRoute(&route.Spec) &&
			state.ComputeCan(view, revision.Spec.Compute.Driver, core.CapProcesses)

		for _, e := range pools[i].Endpoints {
			if inst, _ := state.Instances.Get(view, e.ID); inst.Node == a.cfg.Node {
				pools[i].Preferred = append(pools[i].Preferred, e.ID)
			}
		}
	}
}
