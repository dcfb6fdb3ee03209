package agent_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent"
	"github.com/instarhq/instar/core/state"
)

// relays has the addresses of instances. An instance without an address is unreachable.
type relays struct {
	mu      sync.Mutex
	at      map[string]string // by instance
	moved   []string
	address string
	changed chan struct{}
}

func newRelays(at map[string]string) *relays {
	return &relays{at: at, address: "192.0.2.1:4749", changed: make(chan struct{}, 1)}
}

func (r *relays) Reach(_ context.Context, _ *state.View, e core.Endpoint) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if address := r.at[e.Instance]; address != "" {
		return address, nil
	}
	return "", errors.New("its relay does not answer")
}

func (r *relays) Changed() <-chan struct{} { return r.changed }
func (r *relays) Loopback() string         { return "lo" }
func (r *relays) Address() string          { return r.address }

func (r *relays) Unreached() map[string]string { return nil }
func (r *relays) IsBlocked(string) bool        { return false }

func (r *relays) TakeMoved() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	moved := r.moved
	r.moved = nil
	return moved
}

func (r *relays) set(at map[string]string) {
	r.mu.Lock()
	for _, id := range slices.Concat(slices.Collect(maps.Keys(at)), slices.Collect(maps.Keys(r.at))) {
		if at[id] != r.at[id] {
			r.moved = append(r.moved, id)
		}
	}
	r.at = at
	r.mu.Unlock()
	r.changed <- struct{}{}
}

// startWith starts the agent of a member that has a relay.
func (n *node) startWith(r *relays) {
	ctx, cancel := context.WithCancel(n.t.Context())
	n.state = state.New(n.store)
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: n.t.Output()})
	config := newConfig("n1", n.state, n.host, log)
	config.Relays = r
	a := agent.New(config)
	var group sync.WaitGroup
	group.Go(func() { _ = n.state.Run(ctx) })
	group.Go(func() { _ = a.Run(ctx) })
	n.stop = func() { cancel(); group.Wait() }
	n.settle()
}

// endpoints returns the endpoints of the route "shop" in the data plane.
func (n *node) endpoints() string {
	n.t.Helper()
	seen, err := n.traffic.Observe(n.t.Context(), "shop")
	if err != nil {
		n.t.Fatal(err)
	}
	var all []string
	for _, p := range seen.Pools {
		for _, e := range p.Endpoints {
			all = append(all, e.ID+"="+e.Address)
		}
	}
	return strings.Join(all, " ")
}

// A node that gets a relay by an upgrade has routes whose addresses lead to its own loopback interface.
func TestRoutesFollowTheAddressesOfTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.deploy(revision(nil), "web-1")
		n.putRoute(route(1, pool(100, "web-1")))
		if got := n.endpoints(); got != "web-1=127.0.0.1:1" {
			t.Fatalf("without a relay: %s", got)
		}
		n.stop()
		r := newRelays(map[string]string{"web-1": "127.75.0.1:1", "web-2": "127.75.0.1:2"})
		n.startWith(r)
		n.after(time.Second)
		if got, s := n.endpoints(), n.routeStatus(); got != "web-1=127.75.0.1:1" || s.Generation != 1 || s.Failure != "" {
			t.Fatalf("after the upgrade: %s, status %+v", got, s)
		}
		r.set(map[string]string{"web-1": "127.75.0.1:9", "web-2": "127.75.0.1:2"})
		n.after(time.Second)
		if got := n.endpoints(); got != "web-1=127.75.0.1:9" {
			t.Fatalf("after another address: %s", got)
		}
		n.putRoute(route(2, pool(100, "web-1", "web-2")))
		n.after(time.Second)
		if got, s := n.endpoints(), n.routeStatus(); got != "web-1=127.75.0.1:9 web-2=127.75.0.1:2" || s.Generation != 2 {
			t.Fatalf("the next generation: %s, status %+v", got, s)
		}
		removed := route(3)
		removed.Removed = true
		n.putRoute(removed)
		n.after(time.Second)
		if s := n.routeStatus(); !s.Removed || s.Generation != 3 {
			t.Errorf("the removed route: %+v", s)
		}
		if node, _ := state.Nodes.Get(n.state.View(), "n1"); node.Loopback != "lo" || node.Relay != "192.0.2.1:4749" {
			t.Errorf("the node says %+v", node)
		}
		n.stop()
		r.address = "" // the relay goes on, and has not said yet where
		n.startWith(r)
		n.after(time.Second)
		if node, _ := state.Nodes.Get(n.state.View(), "n1"); node.Relay != "192.0.2.1:4749" {
			t.Errorf("after a restart the node says %+v", node)
		}
	})
}

// Serving instances stay in the route while no newer one is reachable.
func TestARouteThatCannotBeReachedIsNotInEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := makeNode(t)
		n.bubble = true
		r := newRelays(map[string]string{"web-1": "127.0.0.1:1"})
		n.startWith(r)
		n.deploy(revision(nil), "web-1")
		n.after(time.Second)
		status := n.status("web-1")
		n.putRoute(route(1, pool(100, "web-1")))
		n.after(time.Second)

		preview := core.Pool{
			Revision: 2, Preview: true, Endpoints: []core.Endpoint{{Instance: "web-2", Address: "127.0.0.1:1"}},
		}
		n.putRoute(route(2, pool(100, "web-1"), preview))
		n.after(10 * time.Second)
		if s := n.routeStatus(); s.Generation != 1 ||
			!strings.Contains(s.Failure, "revision 2 can be reached from node n1: its relay does not answer") {
			t.Fatalf("a preview that cannot be reached: status %+v, instance %+v", s, status)
		}

		n.putRoute(route(3, pool(100, "web-2")))
		n.after(10 * time.Second)
		if got, s := n.endpoints(), n.routeStatus(); got != "web-1=127.0.0.1:1" || s.Generation != 1 {
			t.Fatalf("%s serves, status %+v; want web-1 until web-2 can be reached", got, s)
		}
		n.desire("web-1", core.DesiredDestroy) // its port may be another program's soon
		n.after(10 * time.Second)
		if got, s := n.endpoints(), n.routeStatus(); got != "" || s.Generation != 1 {
			t.Fatalf("%q serves though web-1 is gone, status %+v", got, s)
		}
		r.set(map[string]string{"web-2": "127.75.0.1:2"})
		n.after(10 * time.Second)
		if got, s := n.endpoints(), n.routeStatus(); got != "web-2=127.75.0.1:2" || s.Generation != 3 || s.Failure != "" {
			t.Fatalf("%s serves, status %+v; want web-2, which can be reached", got, fmt.Sprintf("%+v", s))
		}
	})
}

// Each rollout changes the relay. With a thousand routes, reading all of them back would cost more than the rollout.
func TestRoutesOfOtherInstancesAreNotReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := makeNode(t)
		n.bubble = true
		r := newRelays(map[string]string{"web-1": "127.75.0.1:1"})
		n.startWith(r)
		n.deploy(revision(nil), "web-1")
		n.update(func(tx *state.Tx) {
			state.Instances.Put(tx, "api-1", core.Instance{
				Format: core.Format, ID: "api-1", Service: "api", Node: "n2", Desired: core.DesiredRun,
			})
		})
		n.putRoute(route(1, pool(100, "web-1")))
		n.after(time.Second)
		_, before := n.traffic.calls()
		r.set(map[string]string{"web-1": "127.75.0.1:1", "api-1": "127.75.0.1:2"})
		n.after(time.Second)
		if _, after := n.traffic.calls(); after != before {
			t.Errorf("the route of web was read %d times after an instance of api has moved", after-before)
		}
	})
}
