package losses

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// The relays encrypt the way to an instance that listens on the loopback interface of its node. To every other
// address, a data plane connects by itself, in plain TCP.

const ownEncryption = "use the program's own TLS, or a network that you trust or encrypt"

// ofUnencrypted returns a finding for each service whose requests go between machines without encryption by instar.
func ofUnencrypted(v *state.View) (out []core.Risk) {
	worst, shared := map[string]core.Risk{}, state.SharedTargets(v)
	for _, route := range state.Routes.All(v) {
		for _, pool := range route.Pools {
			for _, e := range pool.Endpoints {
				if state.IsLoopback(e.Address) || worst[route.Service].Severity == core.SeverityWarning {
					continue
				}
				if w := findWay(v, &route, e, shared); w.leavesMachine() {
					worst[route.Service] = w.finding()
				}
			}
		}
	}

	for _, service := range slices.Sorted(maps.Keys(worst)) {
		out = append(out, worst[service])
	}
	return out
}

// way is how the requests of a route reach one instance.
type way struct {
	instance core.Instance
	host     string // of the endpoint

	isDirect      bool // the service has declared that
	isAtNode      bool // host is an address of the instance's node
	isOpened      bool // host is the address that its target has now
	carriesCalls  bool // its instances also reach their node at host, as guests behind QEMU's NAT do
	isElsewhere   bool // the instance does not run on its node's machine
	fromNode      bool // another machine of the cluster carries the route
	fromAppliance bool // a load balancer outside the cluster does
}

func findWay(v *state.View, route *core.Route, e core.Endpoint, shared map[rollout.Compute]bool) (w way) {
	inst, exists := state.Instances.Get(v, e.Instance)
	if !exists {
		return w
	}
	w.instance = inst
	w.host, _, _ = net.SplitHostPort(e.Address)
	revision, _ := state.Revisions.Get(v, core.RevisionID(inst.Service, inst.Revision))
	w.isDirect = revision.Spec.PortNamed(route.Spec.Port).Direct

	home, _ := state.Nodes.Get(v, inst.Node)
	w.isAtNode = slices.ContainsFunc(home.Subnets, func(s string) bool { return strings.HasPrefix(s, w.host+"/") })
	for _, t := range home.Targets {
		if t.Driver == inst.Driver && t.Name == inst.Target && t.OpenAddress == w.host {
			w.isOpened, w.carriesCalls = true, t.NodeAddress == w.host
		}
	}
	isRemoteEngine := w.isOpened && !w.isAtNode && len(home.Subnets) > 0
	w.isElsewhere = isRemoteEngine || shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}]

	for name, node := range state.Nodes.All(v) {
		for _, t := range node.Targets {
			if t.Kind == core.DriverTraffic && route.Spec.IsCarriedBy(t.Driver, t.Name) && !state.IsRemoved(v, name) {
				w.fromNode = w.fromNode || name != inst.Node
				w.fromAppliance = w.fromAppliance || t.Scope == core.ScopeCluster
			}
		}
	}
	return w
}

func (w *way) leavesMachine() bool { return w.isElsewhere || w.fromNode || w.fromAppliance }

// finding is a warning if a setting would turn the encryption on, and otherwise a notice.
func (w *way) finding() core.Risk {
	inst := &w.instance
	r := core.Risk{
		Code: core.FindingUnencrypted, Service: inst.Service, Severity: core.SeverityNotice,
		Hint: ownEncryption,
	}
	why := "an instance is at " + w.host + ", which no relay serves"
	restart := core.Command("service restart", inst.Service)

	switch {
	case w.isDirect:
		why = "it has a direct port"
	case w.isElsewhere, w.fromAppliance, !w.isAtNode:
	case w.isOpened:
		why = fmt.Sprintf("compute %q %q on %s has an address", inst.Driver, inst.Target, inst.Node)
		r.Severity = core.SeverityWarning
		r.SetHint(core.Hintf("remove address from that block with `%s`, then: %s", core.Command("cluster configure", "DIR"),
			restart))
		if w.carriesCalls {
			r.SetHint(core.Hintf("unless its instances call other services, for which they need it, %s", r.Hint))
		}
	default:
		why = "an instance still has the former address of its target"
		r.Severity = core.SeverityWarning
		r.SetHint(core.Hintf("%s", restart))
	}

	r.Message = fmt.Sprintf("instar does not encrypt the requests to service %s between machines: %s", inst.Service, why)
	return r
}
