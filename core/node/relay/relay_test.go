package relay_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/relay"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk"
)

// driver is a relay's driver that reaches everything, at 127.75.0.1 and the port of the endpoint.
type driver struct {
	sdk.Traffic // the calls that this test does not make

	mu           sync.Mutex
	generation   uint64
	plan         plan.Plan
	opened       int
	sent         int       // bytes of plans and changes
	isOld        bool      // it knows only whole plans
	losesAnswers bool      // a change has its effect, but fails
	downUntil    time.Time // no endpoint is up before
}

func (d *driver) Apply(_ context.Context, r sdk.Route) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.Generation <= d.generation {
		return sdk.Conflict("generation %d after %d", r.Generation, d.generation)
	}
	d.sent += len(r.Config)
	if r.ID == plan.Changes {
		return d.change(&r)
	}
	d.generation, d.plan = r.Generation, plan.Plan{}
	return json.Unmarshal(r.Config, &d.plan)
}

func (d *driver) change(r *sdk.Route) error {
	if d.isOld || r.Generation != d.generation+1 {
		return sdk.Unsupported("change %d after %d", r.Generation, d.generation)
	}
	var c plan.Change
	if err := json.Unmarshal(r.Config, &c); err != nil {
		return err
	}
	members, endpoints := d.plan.Split()
	endpoints.Apply(c)
	d.generation, d.plan = r.Generation, members.With(endpoints)
	if d.losesAnswers {
		return context.DeadlineExceeded
	}
	return nil
}

func (d *driver) Observe(_ context.Context, route string) (sdk.Observation, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.generation == 0 || d.isOld && route != plan.Route {
		return sdk.Observation{}, sdk.NotFound("there is no plan yet")
	}
	inlet := sdk.PoolObservation{Endpoints: []sdk.EndpointObservation{{ID: plan.Inlet, Address: "0.0.0.0:4749"}}}
	reaches := sdk.PoolObservation{}
	state := sdk.EndpointUp
	if time.Now().Before(d.downUntil) {
		state = sdk.EndpointDown
	}
	for _, e := range d.plan.Reaches {
		_, port, _ := strings.Cut(e.Address, ":")
		reaches.Endpoints = append(reaches.Endpoints, sdk.EndpointObservation{
			ID: e.ID(), Address: "127.75.0.1:" + port, State: state,
		})
	}
	return sdk.Observation{Route: route, Generation: d.generation, Pools: []sdk.PoolObservation{reaches, inlet}}, nil
}

func (d *driver) current() (plan.Plan, int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.plan, d.opened
}

// world is node n1 with its relay.
type world struct {
	t      *testing.T
	state  *state.State
	driver *driver
	relay  *relay.Relay
	proxy  atomic.Bool // the node has a traffic target
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, state: state.New(coretest.NewStore()), driver: &driver{}}
	w.proxy.Store(true)
	w.start()
	return w
}

func (w *world) start() {
	w.relay = relay.New(relay.Config{
		Node: "n1", Loopback: "a", Host: "10.0.0.1", State: w.state, Logger: hclog.NewNullLogger(),
		Open: func(context.Context) error {
			w.driver.mu.Lock()
			defer w.driver.mu.Unlock()
			w.driver.opened++
			return nil
		},
		Driver: func() (sdk.Traffic, error) { return w.driver, nil },
		Targets: func() []core.Target {
			if !w.proxy.Load() {
				return nil
			}
			return []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local"}}
		},
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = w.state.Run(ctx) })
	group.Go(func() { _ = w.relay.Run(ctx) })
	w.t.Cleanup(func() { cancel(); group.Wait() })
}

func (w *world) update(fn func(*state.Tx)) {
	w.t.Helper()
	if _, err := w.state.Update(w.t.Context(), core.Meta{Principal: "controller", Verb: "test.write"},
		func(tx *state.Tx) error {
			fn(tx)
			return nil
		}); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(5 * time.Second) //nolint:forbidigo // in a bubble, where the clock jumps
	synctest.Wait()
}

// join makes a member; one without a loopback interface's name is of an earlier version.
func join(tx *state.Tx, name, address, loopback, relay string) {
	state.Members.Put(tx, name, core.Member{Format: core.Format, Name: name, Address: address, State: core.MemberActive})
	state.Nodes.Put(tx, name, core.Node{
		Format: core.Format, Name: name, Version: "1.1.0", Loopback: loopback, Relay: relay,
	})
}

// run makes an instance that listens somewhere, and lists it in the route "shop".
func run(tx *state.Tx, id, node, address string) core.Endpoint {
	state.Instances.Put(tx, id, core.Instance{
		Format: core.Format, ID: id, Service: "web", Node: node, Desired: core.DesiredRun,
	})
	state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
		Format: core.Format, ID: id, Service: "web", Node: node, Phase: core.InstanceRunning,
		Addresses: map[string]string{"http": address},
	})
	e := core.Endpoint{Instance: id, Address: address}
	route, _ := state.Routes.Get(tx, "shop")
	if len(route.Pools) == 0 {
		route = core.Route{
			Format: core.Format, Name: "shop", Service: "web", Spec: core.RouteSpec{Driver: "proxy"},
			Pools: []core.Pool{{Revision: 1, Weight: 100}},
		}
	}
	pool := route.Pools[0]
	pool.Endpoints = append(pool.Endpoints[:len(pool.Endpoints):len(pool.Endpoints)], e)
	route.Pools = []core.Pool{pool}
	state.Routes.Put(tx, "shop", route)
	return e
}

func ids(all []plan.Endpoint) string {
	var out []string
	for _, e := range all {
		out = append(out, e.ID()+"@"+e.Node)
	}
	return fmt.Sprint(out)
}

func (w *world) reach(e core.Endpoint) string {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	address, err := w.relay.Reach(ctx, w.state.View(), e)
	if err != nil {
		return address + " " + err.Error()
	}
	return address
}

func TestOnlyWhatNeedsARelayGetsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var own, beside, open, old, neighbour core.Endpoint
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "127.0.0.1:4748", "a", "")
			join(tx, "n2", "127.0.0.2:4748", "a", "")
			join(tx, "n3", "127.0.0.3:4748", "", "") // of an earlier version, on this machine
			own, beside = run(tx, "web-1", "n1", "127.0.0.1:21001"), run(tx, "web-2", "n2", "127.0.0.1:21002")
			neighbour = run(tx, "web-3", "n3", "127.0.0.1:21003")
		})
		if _, opened := w.driver.current(); opened != 0 {
			t.Error("nodes that share the loopback interface have a relay between them")
		}
		var far core.Endpoint
		w.update(func(tx *state.Tx) {
			join(tx, "n4", "10.0.0.4:4748", "b", "10.0.0.4:4749")
			join(tx, "n5", "10.0.0.5:4748", "", "") // of an earlier version, on another machine
			far, open, old = run(tx, "web-4", "n4", "127.0.0.1:21004"), run(tx, "web-5", "n4", "10.0.0.4:80"), run(tx,
				"web-6", "n5", "127.0.0.1:21006")
		})
		p, _ := w.driver.current()
		if got := ids(p.Serves); got != "[web-1 127.0.0.1:21001@]" {
			t.Errorf("members may reach %s", got)
		}
		if got := ids(p.Reaches); got != "[web-4 127.0.0.1:21004@n4 web-6 127.0.0.1:21006@n5]" {
			t.Errorf("the relay reaches %s", got)
		}
		if w.relay.Address() != "10.0.0.1:4749" || p.Members["n4"].Relay != "10.0.0.4:4749" {
			t.Errorf("relays are at %s and %+v", w.relay.Address(), p.Members)
		}
		for e, want := range map[core.Endpoint]string{
			own: own.Address, beside: beside.Address, neighbour: neighbour.Address, open: open.Address, far: "127.75.0.1:21004",
		} {
			if got := w.reach(e); got != want {
				t.Errorf("%s is reached at %q, want %q", e.Instance, got, want)
			}
		}
		if got := w.reach(old); !strings.HasPrefix(got, " ") || !strings.Contains(got, "upgrade") {
			t.Errorf("an instance on loopback of a node without a relay is reached at %q", got)
		}
	})
}

// The relay still reaches an endpoint that is in no route any more until the instance ends.
func TestWhatLeavesARouteIsReachedUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "10.0.0.1:4748", "a", "")
			join(tx, "n4", "10.0.0.4:4748", "b", "10.0.0.4:4749")
			run(tx, "web-4", "n4", "127.0.0.1:21004")
		})
		w.update(func(tx *state.Tx) { state.Routes.Delete(tx, "shop") })
		if p, _ := w.driver.current(); len(p.Reaches) != 1 {
			t.Error("an endpoint that drains is not reached any more")
		}
		w.update(func(tx *state.Tx) {
			state.Members.Put(tx, "n4", core.Member{
				Format: core.Format, Name: "n4", State: core.MemberRemoved,
				Certificates: []core.Certificate{{Serial: "1f", Revoked: true}},
			})
			state.Instances.Delete(tx, "web-4")
			state.InstanceStatuses.Delete(tx, "web-4")
		})
		if p, _ := w.driver.current(); len(p.Reaches) != 0 || len(p.Members) != 0 || fmt.Sprint(p.Revoked) != "[1f]" {
			t.Errorf("after the node was removed: %+v", p)
		}
	})
}

// A node without the route needs no port and no connection for its instances.
func TestOnlyCarriedRoutesAreReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.proxy.Store(false)
		var far core.Endpoint
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "10.0.0.1:4748", "a", "")
			join(tx, "n4", "10.0.0.4:4748", "b", "10.0.0.4:4749")
			far = run(tx, "web-4", "n4", "127.0.0.1:21004")
		})
		w.update(func(tx *state.Tx) { run(tx, "web-1", "n1", "127.0.0.1:21001") })
		if p, _ := w.driver.current(); len(p.Reaches) != 0 || ids(p.Serves) != "[web-1 127.0.0.1:21001@]" {
			t.Errorf("without a traffic target the relay reaches %s, and serves %s", ids(p.Reaches), ids(p.Serves))
		}
		w.proxy.Store(true) // like a target for links, which is opened later
		if got := w.reach(far); got != "127.75.0.1:21004" {
			t.Errorf("with a new traffic target the instance is reached at %q", got)
		}
	})
}

func TestOnlyChangedEndpointsHaveMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "10.0.0.1:4748", "a", "")
			join(tx, "n4", "10.0.0.4:4748", "b", "10.0.0.4:4749")
			run(tx, "web-4", "n4", "127.0.0.1:21004")
		})
		first := w.relay.TakeMoved()
		w.update(func(tx *state.Tx) { run(tx, "web-5", "n4", "127.0.0.1:21005") })
		if got := fmt.Sprint(first, w.relay.TakeMoved(), w.relay.TakeMoved()); got != "[web-4] [web-5] []" {
			t.Errorf("moved instances: %s", got)
		}
	})
}

// The other node applies its plan a little later than this one. A rollout must not wait for the next regular read.
func TestNewEndpointIsNoticedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "10.0.0.1:4748", "a", "")
			join(tx, "n2", "10.0.0.2:4748", "b", "10.0.0.2:4749")
		})
		const late = 150 * time.Millisecond
		began := time.Now()
		w.driver.mu.Lock()
		w.driver.downUntil = began.Add(late)
		w.driver.mu.Unlock()
		var e core.Endpoint
		if _, err := w.state.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.write"},
			func(tx *state.Tx) error {
				e = run(tx, "web-1", "n2", "127.0.0.1:21001")
				return nil
			}); err != nil {
			t.Fatal(err)
		}
		for w.reach(e) != "127.75.0.1:21001" {
			<-w.relay.Changed()
		}
		if took := time.Since(began); took > 2*late {
			t.Errorf("the endpoint was up after %s, and was noticed after %s", late, took)
		}
	})
}

func TestClosedPortIsNotBlamedOnTheRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.driver.with(func() { w.driver.downUntil = time.Now().Add(time.Hour) })
		var e core.Endpoint
		w.update(func(tx *state.Tx) {
			join(tx, "n1", "10.0.0.1:4748", "a", "")
			join(tx, "n2", "10.0.0.2:4748", "b", "10.0.0.2:4749")
			e = run(tx, "web-1", "n2", "127.0.0.1:21001")
		})
		if got := w.reach(e); !strings.HasSuffix(got, "does not accept connections at 127.0.0.1:21001") {
			t.Errorf("with a relay that answers: %s", got)
		}

		w.update(func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: 1, Node: "n2", State: core.NodeUnreachable})
		})
		if got := w.reach(e); !strings.Contains(got, "of node n2 cannot be reached through its relay") {
			t.Errorf("with a node that does not answer: %s", got)
		}
	})
}
