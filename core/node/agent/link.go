package agent

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Links chooses where the links of this node listen; core/node/links implements it.
type Links interface {
	// Listen returns the address at which a link listens at one of the node's link targets.
	Listen(target, route string) (address string, err error)
	// Move chooses another address, because another program uses the first one.
	Move(target, route string) error
	// IsOpen reports whether a link admits the instances that call it at a target.
	IsOpen(target, route string) bool
	// NameAddress returns the address for the names that lead to a main link, and makes calls to it work.
	NameAddress(ctx context.Context, target, main string) (netip.Addr, error)
	// Admit prepares the network for an instance that is in a project or calls one, and returns its DNS server, if any.
	Admit(ctx context.Context, nodeAddress string, inst *core.Instance) (dns string, err error)
	// UpdateSiblings leads direct ports, and those without a link, to the instances that serve now.
	UpdateSiblings(ctx context.Context) error
	// Guard chooses the address of a direct port, and closes it to machines outside the cluster.
	Guard(ctx context.Context, inst *core.Instance, port core.Port) (netip.AddrPort, error)
	// JudgeDirect tells whether the machine's firewall lets other nodes reach the direct ports.
	JudgeDirect(rules *firewall.Rules) firewall.Result
	// LastGap returns when direct ports or projects were last found without their rules; zero: not by this process.
	LastGap() time.Time
}

const (
	// linkPatience is how long one attempt to create an instance waits for a link, and linkPoll how often it looks.
	linkPatience = 2 * time.Second
	linkPoll     = 10 * time.Millisecond
)

// addAddresses replaces the placeholders for the addresses of other services. It waits until the links listen on this
// node, so that the instance can call them from its first moment.
func (w *worker) addAddresses(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if len(revision.Spec.Calls) == 0 {
		return nil
	}
	target, err := w.linkTarget()
	if err != nil {
		return err
	}
	type calledPort struct{ service, port string }
	addresses := map[calledPort]string{}
	for _, call := range revision.Spec.Calls {
		names := map[string]string{"": call.Link()}
		for _, port := range revision.Spec.CalledPorts(call.Service) {
			names[port] = core.PortLinkName(call.Link(), port)
		}
		for port, link := range names {
			addresses[calledPort{call.Service, port}], err = w.agent.awaitLink(ctx, target, call.Service, link)
			if err != nil {
				return err
			}
		}
	}
	return fillAddresses(spec, revision.Spec.Mounts, func(v core.ServiceValue) string {
		return links.ValueAt(v, addresses[calledPort{v.Service, v.Port}])
	})
}

// linkTarget returns the target that has the links for the instance.
func (w *worker) linkTarget() (string, error) {
	inst := w.instance()
	at, err := w.agent.nodeAddress(targetKey{inst.Driver, inst.Target})
	if at == sdk.NoNodeAddress {
		return "", sdk.Unsupported("instances of %s/%s cannot call other services, because it is not known at which "+
			"address they reach node %s; with the driver docker, set node_address in its target",
			inst.Driver, inst.Target, w.agent.cfg.Node)
	}
	return links.Target(at), err
}

// nodeAddress is the address at which the instances of a compute target reach this node; empty: through the loopback
// interface.
func (a *Agent) nodeAddress(key targetKey) (string, error) {
	for _, t := range a.cfg.Host.Targets() {
		if t.Kind != core.DriverCompute || t.Driver != key.driver || t.Name != key.name {
			continue
		}
		if t.NodeAddress == "" && !t.Healthy { // an engine that is still starting has not told its address
			return "", sdk.Unavailable(0, "target %s/%s is not ready: %s", t.Driver, t.Name, t.Reason)
		}
		return t.NodeAddress, nil
	}
	return "", nil
}

// awaitLink returns the address of a link when it listens and admits its callers.
func (a *Agent) awaitLink(ctx context.Context, target, service, link string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, linkPatience)
	defer cancel()
	tick := time.NewTicker(linkPoll)
	defer tick.Stop()
	key := carrierKey{targetKey{core.LinkDriver, target}, link}
	for {
		a.mu.Lock()
		c := a.carriers[key]
		a.mu.Unlock()
		if c != nil && c.listens.Load() && a.cfg.Links.IsOpen(target, key.route) {
			return a.cfg.Links.Listen(target, key.route)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return "", a.explainLink(key, service)
		}
	}
}

// explainLink says why a link does not listen.
func (a *Agent) explainLink(key carrierKey, service string) error {
	view := a.view()
	if _, there := state.Services.Get(view, service); !there {
		return sdk.Unavailable(0, "service %s, which it calls, does not exist", service)
	}
	status, _ := state.RouteStatuses.Get(view, core.RouteStatusID(key.route, a.cfg.Node, key.target.name))
	if status.Failure != "" {
		return sdk.Unavailable(0, "node %s has no link to service %s: %s", a.cfg.Node, service, status.Failure)
	}
	return sdk.Unavailable(0, "node %s has no link to service %s yet", a.cfg.Node, service)
}

// fillAddresses replaces the placeholders in what the driver gets.
func fillAddresses(spec *sdk.InstanceSpec, mounts []core.Mount, address func(core.ServiceValue) string) error {
	env := make(map[string]string, len(spec.Env))
	for name, value := range spec.Env {
		env[name] = core.ReplaceServiceValues(value, address)
	}
	spec.Env = env
	spec.Command = slices.Clone(spec.Command)
	for i := range spec.Command {
		spec.Command[i] = core.ReplaceServiceValues(spec.Command[i], address)
	}
	for i := range mounts {
		if len(mounts[i].Calls) > 0 {
			spec.Mounts[i].Data = []byte(core.ReplaceServiceValues(string(spec.Mounts[i].Data), address))
		}
	}
	return fillCommands(spec, address)
}

// fillCommands replaces the placeholders in the attributes of the compute block that drivers expand.
func fillCommands(spec *sdk.InstanceSpec, address func(core.ServiceValue) string) error {
	var config map[string]json.RawMessage
	if len(spec.Config) == 0 {
		return nil
	}
	if err := json.Unmarshal(spec.Config, &config); err != nil {
		return sdk.InvalidConfig("", "the configuration of the compute driver: %w", err)
	}
	for _, name := range core.ExpandedAttributes {
		if text, there := config[name]; there { // an address needs no escapes in JSON
			config[name] = json.RawMessage(core.ReplaceServiceValues(string(text), address))
		}
	}
	filled, err := json.Marshal(config)
	spec.Config = filled
	return err
}

// listenHere gives a link the address at which it listens on this node.
func (c *carrier) listenHere(route *core.Route) (*core.Route, error) {
	if route.Spec.Link == nil {
		return route, nil
	}
	address, err := c.agent.cfg.Links.Listen(c.key.target.name, route.Name)
	if err != nil {
		return nil, err
	}
	here := *route
	here.Spec.Listen = address
	return &here, nil
}

// openRestoredLink makes a link from before a restore listen, and returns the time until the next attempt; 0: none is
// needed. The leader writes the link again only when the called service is healthy, which may need its callers. A link
// that the data plane still has stays as it is. A missing one gets no endpoints, because other programs may have their
// addresses by now.
func (c *carrier) openRestoredLink(route *core.Route) time.Duration {
	if route.Spec.Link == nil || route.Removed || c.listens.Load() {
		return 0
	}
	seen, err := c.observe()
	if err == nil && seen == nil {
		err = c.applyEmptyLink(*route)
	}
	if err != nil {
		return c.fail(err)
	}
	return 0
}

func (c *carrier) applyEmptyLink(link core.Route) error {
	link.Pools = nil
	here, err := c.listenHere(&link)
	if err != nil {
		return err
	}
	if _, err = c.applyRoute(here); err != nil {
		c.moveLink(&link)
	}
	return err
}

// moveLink chooses another address for a link that has never listened here, because the present one may be taken.
func (c *carrier) moveLink(route *core.Route) {
	if route.Spec.Link == nil || c.listens.Load() || c.agent.usesLink(route.Service) {
		return
	}
	if err := c.agent.cfg.Links.Move(c.key.target.name, route.Name); err != nil {
		c.log.Warn("the link cannot move to another port", "error", err)
	}
}

// usesLink reports whether an instance of this node may have the address of a service's link.
func (a *Agent) usesLink(service string) bool {
	view := a.view()
	for _, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		status, _ := state.InstanceStatuses.Get(view, inst.ID)
		if status.Phase < core.InstanceRunning || status.Phase.Over() {
			continue
		}
		revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
		for _, call := range revision.Spec.Calls {
			if call.Service == service {
				return true
			}
		}
	}
	return false
}
