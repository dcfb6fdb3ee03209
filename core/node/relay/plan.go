package relay

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// isNeeded reports whether there is a member that does not share this node's loopback interface.
func (r *Relay) isNeeded(view *state.View) bool {
	for name, m := range state.Members.All(view) {
		if _, there := state.Nodes.Get(view, name); there && m.State != core.MemberRemoved && !r.sharesLoopback(view, name) {
			return true
		}
	}
	return false
}

// planKinds are the kinds of objects that buildPlan reads.
var planKinds = []core.Kind{
	core.KindMember, core.KindNode, core.KindNodeStatus, core.KindRecovery, core.KindRoute, core.KindInstance,
	core.KindInstanceStatus, core.KindAddress,
}

// affectsPlan reports whether changes of planKinds may lead to another plan.
func (r *Relay) affectsPlan(changes []state.Change) bool {
	view, targets := r.cfg.State.View(), r.cfg.Targets()
	return slices.ContainsFunc(changes, func(c state.Change) bool {
		switch c.Kind {
		case core.KindRoute:
			route, there := state.Routes.Get(view, c.ID)
			return !there || isCarried(&route.Spec, targets)
		case core.KindInstanceStatus:
			status, there := state.InstanceStatuses.Get(view, c.ID)
			return !there || status.Node == r.cfg.Node || r.isReached(c.ID)
		case core.KindInstance: // another node may manage it now
			return hasCarriedRoute(view, c.Service, targets)
		default:
			return true
		}
	})
}

// hasNewTarget reports whether a target was opened since the last plan, such as the one for links.
func (r *Relay) hasNewTarget() bool {
	return !slices.EqualFunc(r.targets, r.cfg.Targets(), func(a, b core.Target) bool {
		return a.Driver == b.Driver && a.Name == b.Name
	})
}

// isCarried reports whether one of the targets carries a route.
func isCarried(route *core.RouteSpec, targets []core.Target) bool {
	return (&core.Node{Targets: targets}).Carries(route)
}

// hasCarriedRoute reports whether one of the targets carries a route of a service.
func hasCarriedRoute(view *state.View, service string, targets []core.Target) bool {
	for _, route := range state.Routes.By(view, state.ByService, service) {
		if isCarried(&route.Spec, targets) {
			return true
		}
	}
	return false
}

// isReached reports whether the applied plan has an endpoint of an instance.
func (r *Relay) isReached(instance string) bool {
	if r.applied == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(r.applied.Reaches, instance, func(e plan.Endpoint, id string) int {
		return strings.Compare(e.Instance, id)
	})
	return found
}

// buildPlan returns the plan for the driver. It keeps endpoints of the previous plan that may still get connections.
func (r *Relay) buildPlan(view *state.View, previous *plan.Plan) plan.Plan {
	p := plan.Plan{Members: map[string]plan.Member{}}
	for name, m := range state.Members.All(view) {
		for _, c := range m.Certificates {
			if c.Revoked {
				p.Revoked = append(p.Revoked, c.Serial)
			}
		}
		if node, _ := state.Nodes.Get(view, name); m.State != core.MemberRemoved && name != r.cfg.Node {
			status, _ := state.NodeStatuses.Get(view, name)
			p.Members[name] = plan.Member{
				Relay: node.Relay, Away: status.State == core.NodeUnreachable || status.State == core.NodeDown,
			}
		}
	}
	for id, status := range state.InstanceStatuses.By(view, state.ByNode, r.cfg.Node) {
		for _, address := range status.Addresses {
			if state.IsLoopback(address) && !status.Phase.Over() {
				p.Serves = append(p.Serves, plan.Endpoint{Instance: id, Address: address})
			}
		}
	}
	r.targets = r.cfg.Targets()
	hasAddress := len(state.AddressIPs(view)) > 0 // its customers must be answered again within two seconds
	for _, route := range state.Routes.All(view) {
		if !isCarried(&route.Spec, r.targets) {
			continue
		}
		for i := range route.Pools {
			for _, e := range route.Pools[i].Endpoints {
				if remote, ok := r.remoteEndpoint(view, e); ok {
					p.Reaches = append(p.Reaches, remote)
					if hasAddress && route.Spec.Protocol == core.ProtocolHTTP {
						p.Urgent = append(p.Urgent, remote.ID())
					}
				}
			}
		}
	}
	recovering := !state.CurrentRecovery(view).Since.IsZero()
	for _, e := range previous.Reaches {
		if recovering || mayGetConnections(view, e.Instance) {
			p.Reaches = append(p.Reaches, e)
		}
	}
	p.Recovering = recovering
	if recovering {
		p.Serves = append(p.Serves, previous.Serves...)
	}
	slices.Sort(p.Revoked)
	slices.Sort(p.Urgent)
	p.Serves, p.Reaches = sortEndpoints(p.Serves), sortEndpoints(p.Reaches)
	return p
}

// remoteEndpoint returns the entry of the plan for an endpoint that listens on the loopback interface of another node.
// It returns false for all others: they are reached without a relay.
func (r *Relay) remoteEndpoint(view state.Reader, e core.Endpoint) (plan.Endpoint, bool) {
	if !state.IsLoopback(e.Address) {
		return plan.Endpoint{}, false
	}
	inst, ok := state.Instances.Get(view, e.Instance)
	if !ok || r.sharesLoopback(view, inst.Node) {
		return plan.Endpoint{}, false
	}
	return plan.Endpoint{Instance: e.Instance, Address: e.Address, Node: inst.Node}, true
}

// mayGetConnections reports whether an instance that is in no route any more may still get connections, from a data
// plane that has not applied the change yet.
func mayGetConnections(view *state.View, instance string) bool {
	status, ok := state.InstanceStatuses.Get(view, instance)
	return ok && !status.Phase.Over()
}

func sortEndpoints(all []plan.Endpoint) []plan.Endpoint {
	compare := func(a, b plan.Endpoint) int {
		if c := strings.Compare(a.Instance, b.Instance); c != 0 {
			return c
		}
		return strings.Compare(a.Address, b.Address)
	}
	slices.SortStableFunc(all, compare) // of two equal ones, the one of the current route stays
	return slices.CompactFunc(all, func(a, b plan.Endpoint) bool { return compare(a, b) == 0 })
}
