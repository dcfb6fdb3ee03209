package relay

import (
	"cmp"
	"maps"
	"net"
	"reflect"
	"slices"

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

// planKinds are the kinds of objects from which the plan is made.
var planKinds = []core.Kind{
	core.KindMember, core.KindNode, core.KindNodeStatus, core.KindRecovery, core.KindRoute, core.KindInstance,
	core.KindInstanceStatus, core.KindAddress,
}

// outdated says which parts of the plan must be made again.
type outdated struct {
	members, everything bool
	routes, instances   map[string]bool
}

func newOutdated(everything bool) outdated {
	return outdated{everything: everything, routes: map[string]bool{}, instances: map[string]bool{}}
}

func (o *outdated) isAny() bool {
	return o.members || o.everything || len(o.routes)+len(o.instances) > 0
}

// noteChanges marks the parts of the plan that changes of planKinds may affect.
func (r *Relay) noteChanges(changes []state.Change) {
	view, services := r.cfg.State.View(), map[string]bool{}
	for _, c := range changes {
		switch c.Kind {
		case core.KindRoute:
			r.outdated.routes[c.ID] = true
		case core.KindInstanceStatus:
			r.outdated.instances[c.ID] = true
		case core.KindInstance: // another node may manage it now
			services[c.Service] = true
		case core.KindNodeStatus:
			r.outdated.members = true
		default:
			r.outdated.everything = true
		}
	}
	for service := range services {
		for name := range state.Routes.By(view, state.ByService, service) {
			r.outdated.routes[name] = true
		}
	}
	if r.outdated.everything { // also while no relay is needed
		r.outdated = newOutdated(true)
	}
}

// updateIPs marks the members as outdated if the IP of a host name has changed.
func (r *Relay) updateIPs() {
	if r.cfg.IPs == nil {
		return
	}

	ips := r.cfg.IPs()
	r.outdated.members = r.outdated.members || !maps.Equal(ips, r.ips)
	r.ips = ips
}

// hasNewTarget reports whether a target was opened since the last plan, such as the one for links.
func (r *Relay) hasNewTarget() bool {
	return !slices.EqualFunc(r.targets, r.cfg.Targets(), func(a, b core.Target) bool {
		return a.Driver == b.Driver && a.Name == b.Name
	})
}

// updatePlan makes the outdated parts of the plan again. It keeps endpoints that may still get connections.
func (r *Relay) updatePlan(view *state.View) {
	o := r.outdated
	r.outdated = newOutdated(false)
	if o.everything || r.hasNewTarget() {
		r.targets = r.cfg.Targets()
		r.markEverything(view, &o)
	}
	if o.everything || o.members {
		members := r.planMembers(view)
		r.isSent = r.isSent && reflect.DeepEqual(members, r.members)
		r.members = members
	}
	for id := range o.instances {
		r.planned.setServed(id, r.planServed(view, id))
	}
	hasAddress := len(state.AddressIPs(view)) > 0 // its customers must be answered again within two seconds
	for name := range o.routes {
		route, _ := state.Routes.Get(view, name)
		r.planned.setRouted(name, routed{r.planReached(view, &route), hasAddress && route.Spec.Protocol == core.ProtocolHTTP})
	}
	if !r.members.Recovering {
		r.planned.dropLingering(func(instance string) bool { return !mayGetConnections(view, instance) })
	}
}

func (r *Relay) markEverything(view *state.View, o *outdated) {
	for id := range state.InstanceStatuses.By(view, state.ByNode, r.cfg.Node) {
		o.instances[id] = true
	}
	for id := range r.planned.served {
		o.instances[id] = true
	}
	for name := range state.Routes.All(view) {
		o.routes[name] = true
	}
	for name := range r.planned.routes {
		o.routes[name] = true
	}
}

// planMembers returns the plan without its endpoints.
func (r *Relay) planMembers(view *state.View) plan.Plan {
	p := plan.Plan{Members: map[string]plan.Member{}, Recovering: !state.CurrentRecovery(view).Since.IsZero()}
	for serial := range state.RevokedCertificates(view) {
		p.Revoked = append(p.Revoked, serial)
	}
	for name, m := range state.Members.All(view) {
		if node, _ := state.Nodes.Get(view, name); m.State != core.MemberRemoved && name != r.cfg.Node {
			status, _ := state.NodeStatuses.Get(view, name)
			p.Members[name] = plan.Member{
				Relay: r.relayAddress(&m, &node),
				Away:  status.State == core.NodeUnreachable || status.State == core.NodeDown,
			}
		}
	}
	slices.Sort(p.Revoked)
	return p
}

// relayAddress has the host that the cluster has accepted for a member. The node itself may advertise a wrong one.
func (r *Relay) relayAddress(m *core.Member, node *core.Node) string {
	host, _, _ := net.SplitHostPort(m.Address)
	_, port, err := net.SplitHostPort(node.Relay)
	if host == "" || err != nil {
		return node.Relay
	}
	return net.JoinHostPort(cmp.Or(r.ips[host], host), port)
}

// planServed returns the ports of an instance to which other members may connect through this node.
func (r *Relay) planServed(view *state.View, instance string) (served []plan.Endpoint) {
	if r.members.Recovering {
		served = slices.Clone(r.planned.served[instance])
	}
	status, _ := state.InstanceStatuses.Get(view, instance)
	if status.Node != r.cfg.Node || status.Phase.Over() {
		return served
	}
	for _, address := range status.Addresses {
		e := plan.Endpoint{Instance: instance, Address: address}
		if state.IsLoopback(address) && !slices.Contains(served, e) {
			served = append(served, e)
		}
	}
	return served
}

// planReached returns the endpoints of a route for which the targets of this node need the relay.
func (r *Relay) planReached(view *state.View, route *core.Route) (reached []plan.Endpoint) {
	if !(&core.Node{Targets: r.targets}).Carries(&route.Spec) {
		return nil
	}
	for i := range route.Pools {
		for _, e := range route.Pools[i].Endpoints {
			if remote, ok := r.remoteEndpoint(view, e); ok {
				reached = append(reached, remote)
			}
		}
	}
	return reached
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
