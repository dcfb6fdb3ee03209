package agent_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	proxy "github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// holdingTraffic holds requests as the proxy does.
type holdingTraffic struct {
	*traffic
	route *proxy.Route // shop
}

func (d *holdingTraffic) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.traffic.Describe(ctx)
	desc.Capabilities = append(desc.Capabilities, sdk.CapHold)
	return desc, err
}

func (d *holdingTraffic) Apply(ctx context.Context, route sdk.Route) error {
	err := d.traffic.Apply(ctx, route)
	if err == nil {
		d.route.Apply(route, &proxy.Options{})
	}
	return err
}

func (d *holdingTraffic) Observe(ctx context.Context, id string) (sdk.Observation, error) {
	o, err := d.traffic.Observe(ctx, id)
	o.Held = d.route.Observe(time.Now()).Held
	return o, err
}

func (d *holdingTraffic) Hold(_ context.Context, _ string, limits sdk.HoldLimits) error {
	d.route.Hold(limits)
	return nil
}

func (d *holdingTraffic) Release(context.Context, string) error {
	d.route.Release()
	return nil
}

// request starts a request, and returns its result.
func (d *holdingTraffic) request() <-chan error {
	done := make(chan error, 1)
	go func() {
		f := &proxy.Flight{Abort: func() {}}
		err := d.route.Claim(f, proxy.ClaimOptions{Now: time.Now()})
		if err == nil {
			f.Done(proxy.Outcome{Now: time.Now()})
		}
		done <- err
	}()
	return done
}

func newHoldingNode(t *testing.T) (*node, *holdingTraffic) {
	n := makeNode(t)
	d := &holdingTraffic{traffic: n.traffic, route: proxy.New("shop")}
	n.host.traffic, n.bubble = d, true
	n.start()
	n.deploy(revision(nil), "web-1")
	n.putRoute(route(1, pool(100, "web-1")))
	return n, d
}

func held(generation uint64) core.Route {
	r := route(generation, pool(100))
	r.Hold = &core.Hold{Requests: 10, Timeout: core.Duration(30 * time.Second)}
	return r
}

// A request to a held route is reported, and waits for the first endpoint, also during a restart of instard.
func TestHeldRequestsWaitForAnEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, d := newHoldingNode(t)
		if err := <-d.request(); err != nil {
			t.Fatal(err)
		}
		n.putRoute(held(2))
		n.after(45 * time.Minute)
		if s := n.routeStatus(); s.Generation != 2 || !s.Waiting.IsZero() {
			t.Fatalf("no request waits, and the status is %+v", s)
		}
		first := d.request()
		n.after(time.Second)
		if s := n.routeStatus(); s.Waiting.IsZero() {
			t.Fatalf("a request waits, and the status is %+v", s)
		}
		n.restart()
		second := d.request()
		n.after(time.Second)
		n.putRoute(route(3, pool(100, "web-1")))
		n.after(time.Second)
		for _, done := range []<-chan error{first, second, d.request()} {
			if err := <-done; err != nil {
				t.Errorf("a request that waited: %v", err)
			}
		}
		if s := n.routeStatus(); s.Generation != 3 || !s.Waiting.IsZero() {
			t.Errorf("no request waits any more, and the status is %+v", s)
		}
	})
}

// Without an agent no instance would start. So requests wait only for the timeout of the hold.
func TestHoldEndsWithoutAnAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, d := newHoldingNode(t)
		n.putRoute(held(2))
		n.stop()
		waits := d.request()
		n.after(31 * time.Second)
		if err := <-waits; err == nil {
			t.Error("a request succeeded without an instance")
		}
		if err := <-d.request(); !errors.Is(err, proxy.ErrNoEndpoint) {
			t.Errorf("a later request: %v", err)
		}
		n.start()
		waits = d.request()
		n.after(time.Second)
		n.putRoute(route(3, pool(100, "web-1")))
		if err := <-waits; err != nil {
			t.Errorf("a request after the agent has come back: %v", err)
		}
	})
}

// plainTraffic cannot hold requests, and returns an error of its own for Hold.
type plainTraffic struct{ *traffic }

func (d *plainTraffic) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.traffic.Describe(ctx)
	desc.Capabilities = slices.DeleteFunc(desc.Capabilities, func(c sdk.Capability) bool { return c == sdk.CapHold })
	return desc, err
}

func (d *plainTraffic) Hold(context.Context, string, sdk.HoldLimits) error {
	return errors.New("to do")
}
func (d *plainTraffic) Release(context.Context, string) error { return errors.New("to do") }

// The agent does not call Hold of a driver without the capability. The routes of the driver come into effect.
func TestDriverThatCannotHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := makeNode(t)
		n.host.traffic, n.bubble = &plainTraffic{n.traffic}, true
		n.start()
		n.deploy(revision(nil), "web-1")
		n.putRoute(route(1, pool(100, "web-1")))
		n.after(time.Second)
		if s := n.routeStatus(); s.Generation != 1 || s.Failure != "" {
			t.Errorf("the route's status is %+v", s)
		}
		n.putRoute(held(2))
		n.after(time.Second)
		if s := n.routeStatus(); s.Generation != 2 || s.Failure != "" {
			t.Errorf("the held route's status is %+v", s)
		}
	})
}
