package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
)

// reachPatience is the time for which a route waits for the addresses of its new endpoints.
const reachPatience = 5 * time.Second

// Relays provides the addresses at which the data planes of a node reach the instances of other nodes; core/node/relay
// implements it.
type Relays interface {
	// Reach returns the address at which this node reaches an endpoint. With an error, the endpoint is unreachable now,
	// but may become reachable at the address, if there is one.
	Reach(ctx context.Context, view *state.View, e core.Endpoint) (address string, err error)
	// Changed receives a value when the results of the other methods change. It has one reader.
	Changed() <-chan struct{}
	// TakeMoved returns the instances for which the result of Reach has changed since the last call.
	TakeMoved() []string
	// Loopback, Address and Unreached are published in the node object.
	Loopback() string
	Address() string
	Unreached() map[string]string
	// IsBlocked reports whether the port of a node's relay accepts no connections at all, as behind a firewall.
	IsBlocked(node string) bool
}

// reached is a route with the addresses for this node.
type reached struct {
	*core.Route
	// cut is the reason why the route is not in effect even if the data plane has it: a required pool has no reachable
	// endpoint. nil: all have one.
	cut error
	// dead means that no pool with traffic has a reachable instance.
	dead bool
}

// reachable replaces the addresses of a route's endpoints by those for this node, and leaves out endpoints without one.
// All traffic drivers get the addresses from here.
func (c *carrier) reachable(route *core.Route) reached {
	if route.IsChallenge() && !route.Removed {
		return c.challengeRoute(route)
	}
	relays := c.agent.cfg.Relays
	if relays == nil || len(route.Pools) == 0 {
		return reached{Route: route}
	}
	ctx, cancel := context.WithTimeout(c.ctx, reachPatience)
	defer cancel()
	translated := *route
	translated.Pools = make([]core.Pool, len(route.Pools))
	var serving, preview error
	alive := false // a pool with traffic is reachable
	for i, pool := range route.Pools {
		var failure error
		translated.Pools[i], failure = c.reachPool(ctx, pool)
		switch {
		case pool.Weight > 0 && failure == nil:
			alive = alive || len(pool.Endpoints) > 0
		case pool.Weight > 0:
			serving = failure
		case pool.Preview:
			preview = cmp.Or(preview, failure)
		}
	}
	if serving != nil && !alive {
		return reached{Route: &translated, cut: serving, dead: true}
	}
	return reached{Route: &translated, cut: preview}
}

// unreachedError says that an instance on a node cannot be reached.
type unreachedError struct {
	node  string // empty: unknown
	cause error
}

func (e *unreachedError) Error() string { return e.cause.Error() }
func (e *unreachedError) Unwrap() error { return e.cause }

// unreachedNode returns the node of the instance that an error of a route blames; empty: none.
func unreachedNode(err error) string {
	var unreached *unreachedError
	if errors.As(err, &unreached) {
		return unreached.node
	}
	return ""
}

// reachPool replaces the addresses of one pool. The error means that it has endpoints, and none is reachable.
func (c *carrier) reachPool(ctx context.Context, pool core.Pool) (core.Pool, error) {
	wanted := pool.Endpoints
	pool.Endpoints = nil
	failed := 0
	var first error
	for _, e := range wanted {
		address, err := c.agent.cfg.Relays.Reach(ctx, c.agent.view(), e)
		if err != nil {
			failed++
			inst, _ := state.Instances.Get(c.agent.view(), e.Instance)
			first = cmp.Or[error](first, &unreachedError{node: inst.Node, cause: err})
		}
		if address != "" {
			pool.Endpoints = append(pool.Endpoints, core.Endpoint{Instance: e.Instance, Address: address})
		}
	}
	if failed == 0 || failed < len(wanted) {
		return pool, nil
	}
	return pool, sdk.Unavailable(0, "no instance of revision %d can be reached from node %s: %w",
		pool.Revision, c.agent.cfg.Node, first)
}

// serves reports whether the data plane sends requests to a current instance, at the right address for this node. Then
// the data plane can keep its route while the new one is unreachable.
func (c *carrier) serves(seen *sdk.Observation) bool {
	if seen == nil {
		return false
	}
	view := c.agent.view()
	ctx, cancel := context.WithCancel(c.ctx)
	cancel() // only known addresses count
	for i := range seen.Pools {
		if seen.Pools[i].Weight == 0 {
			continue
		}
		for _, e := range seen.Pools[i].Endpoints {
			inst, _ := state.Instances.Get(view, e.ID)
			status, _ := state.InstanceStatuses.Get(view, e.ID)
			if inst.Desired == core.DesiredDestroy || status.Phase.Over() {
				continue
			}
			for _, own := range status.Addresses {
				address, err := c.agent.cfg.Relays.Reach(ctx, view, core.Endpoint{Instance: e.ID, Address: own})
				if err == nil && address == e.Address {
					return true
				}
			}
		}
	}
	return false
}

// isBehind reports whether the data plane has the route's generation, or a later one, with other content. The reason is
// a change of the addresses for this node, or a change from outside instar.
func (c *carrier) isBehind(route *core.Route) bool {
	if c.agent.cfg.Relays == nil && !route.IsChallenge() && !c.isDrifting() || c.ctx.Err() != nil {
		return false
	}
	seen, err := c.observe()
	return err == nil && seen != nil && seen.Generation >= route.Generation && differs(route, seen) != nil
}

// errSuperseded means that the state has a newer generation of the route.
var errSuperseded = errors.New("the route has changed meanwhile")

// renumber gives the route a higher generation, so that the data plane accepts the change although the state's
// generation is the same. It needs a current view, because otherwise it could restore an older route.
func (c *carrier) renumber(route *core.Route) (*core.Route, error) {
	if err := c.agent.awaitCurrentView(c.ctx); err != nil {
		return nil, err
	}
	seen, err := c.observe()
	if err != nil {
		return nil, err
	}
	view := c.agent.view()
	if now, ok := state.Routes.Get(view, route.Name); !ok || now.Generation > route.Generation {
		return nil, errSuperseded
	}
	next := max(route.Generation+1, state.RouteClock(view, view.Seq())) // the next generation in the state will be higher
	if seen != nil {
		next = max(next, seen.Generation+1)
	}
	return withGeneration(route, next), nil
}

// checkReach refuses an address on a loopback interface for a data plane on another machine. That would accept it, and
// fail all its requests.
func checkReach(t *core.Target, address string) error {
	if t.Unsupported.Loopback == "" {
		return nil
	}
	parsed, err := netip.ParseAddrPort(address)
	if err == nil && parsed.Addr().IsLoopback() {
		return sdk.InvalidConfig("", "%s cannot reach instances at %s: %s", t.ID(), parsed.Addr(), t.Unsupported.Loopback)
	}
	return nil
}

// checkLoopback is checkReach for the endpoints that get the requests of a route.
func (c *carrier) checkLoopback(route *core.Route) (err error) {
	id := core.LeaseID(core.DriverTraffic, c.key.target.driver, c.key.target.name)
	target, _ := targets.Find(c.agent.cfg.Host.Targets(), id)
	for _, pool := range route.Pools {
		for _, e := range pool.Endpoints {
			if pool.Weight > 0 {
				err = cmp.Or(err, checkReach(&target, e.Address))
			}
		}
	}
	return err
}

// checkRoutable is checkReach for a new instance of a rollout, which then fails before its deadline.
func (w *worker) checkRoutable() (err error) {
	view, inst, status := w.agent.view(), w.instance(), w.currentStatus()
	svc, _ := state.Services.Get(view, inst.Service)
	if inst.Revision == svc.Active || status.Verified || w.isTask() {
		return nil
	}

	revision, _ := state.Revisions.Get(view, w.revisionID())
	for id, lease := range state.Leases.All(view) {
		holder, _ := state.Nodes.Get(view, lease.Node)
		target, _ := targets.Find(holder.Targets, id)
		for _, route := range revision.Spec.Routes {
			if route.IsCarriedBy(target.Driver, target.Name) && !lease.GivenUp {
				err = cmp.Or(err, checkReach(&target, status.Addresses[route.Port]))
			}
		}
	}
	return err
}
