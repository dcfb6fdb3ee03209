// Package departure ends the traffic of a node that leaves its cluster, without failed requests.
package departure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk"
)

const (
	// targetLimit is the timeout for ending the routes of one target.
	targetLimit = 20 * time.Second
	// defaultDrain is the drain time for requests before the node leaves, and on a route that the state does not have.
	defaultDrain = 30 * time.Second
	// closingLimit is the timeout for closing a target's listeners. It covers the longest check_grace of the embedded
	// proxy and the requests in flight.
	closingLimit = 6 * time.Minute
	// closingPoll is the interval at which the agent checks whether a leaving target has closed its listeners.
	closingPoll = 100 * time.Millisecond
)

// leavingAttribute is an attribute in the schema of a traffic driver's target. A driver that has it can take itself out
// of load balancers: its health checks fail for a while, and then the listeners close.
const leavingAttribute = "leaving"

// Node is the node that leaves. All fields except KeepsLinks are required.
type Node struct {
	Dir    *datadir.Dir
	Host   *driverhost.Host
	State  *state.State
	Logger hclog.Logger
	// KeepsLinks: Close leaves the links open, because instances of this node still call other services.
	KeepsLinks bool
}

// Close ends the incoming traffic of a node before it leaves its cluster, because afterwards the relays of the other
// nodes refuse it. It returns when the listeners are closed and the requests in flight have ended, or when ctx ends.
func (n *Node) Close(ctx context.Context) (reopen func()) {
	record, err := n.Dir.ReadNode()
	if err != nil {
		n.Logger.Warn("the listeners of this node close without a notice", "error", err)
		return func() {}
	}
	able := map[string]bool{}
	for _, driver := range n.Host.Drivers() {
		able[driver.Name] = able[driver.Name] || driver.Kind == core.DriverTraffic && driver.Scope == core.ScopeNode &&
			slices.ContainsFunc(driver.Target, func(a core.Attribute) bool { return a.Name == leavingAttribute })
	}
	var closed []datadir.Target
	var group sync.WaitGroup
	for _, t := range record.Targets {
		if t.Driver == vrrp.Driver {
			closed = append(closed, t)
			n.moveAddresses(ctx, t)
		}
	}
	able[vrrp.Driver] = false
	for _, t := range record.Targets {
		if t.Kind == core.DriverTraffic && able[t.Driver] && (!n.KeepsLinks || !core.IsLinkTarget(t.Name)) {
			closed = append(closed, t)
			group.Go(func() {
				if err := n.closeTarget(ctx, t); err != nil {
					n.Logger.Warn("requests of this node may fail as it leaves", "driver", t.Driver, "target", t.Name, "error", err)
				}
			})
		}
	}
	group.Wait()
	return func() {
		for _, t := range closed {
			if err := n.configureTarget(context.WithoutCancel(ctx), t, t.Config); err != nil {
				n.Logger.Error("the listeners of this node stay closed until instard starts again", "driver", t.Driver,
					"target", t.Name, "error", err)
			}
		}
	}
}

// moveAddresses gives the floating addresses to another node while the listeners still serve.
func (n *Node) moveAddresses(ctx context.Context, t datadir.Target) {
	ctx, cancel := context.WithTimeout(ctx, vrrp.MoveLimit)
	defer cancel()
	if err := n.closeTarget(ctx, t); err != nil {
		n.Logger.Warn("no other node has taken the floating addresses", "error", err)
	}
}

func (n *Node) configureTarget(ctx context.Context, t datadir.Target, config json.RawMessage) error {
	ctx, cancel := context.WithTimeout(ctx, targetLimit)
	defer cancel()
	return n.Host.Open(ctx, driverhost.TargetConfig{Kind: t.Kind, Driver: t.Driver, Name: t.Name, Config: config})
}

// closeTarget tells a target to leave, and waits until it has no listener and no request in flight.
func (n *Node) closeTarget(ctx context.Context, t datadir.Target) error {
	ctx, cancel := context.WithTimeout(ctx, closingLimit)
	defer cancel()
	config := map[string]any{}
	if len(t.Config) > 0 {
		if err := json.Unmarshal(t.Config, &config); err != nil {
			return fmt.Errorf("configuration of the target: %w", err)
		}
	}
	if config == nil { // null
		config = map[string]any{}
	}
	config[leavingAttribute] = true
	text, err := json.Marshal(config)
	if err != nil {
		return fmt.Errorf("configuration of the target: %w", err)
	}
	if err := n.configureTarget(ctx, t, text); err != nil {
		return err
	}
	driver, err := n.Host.Traffic(t.Driver, t.Name)
	if err != nil {
		return err
	}
	tick := time.NewTicker(closingPoll)
	defer tick.Stop()
	for closedAt := (time.Time{}); ; {
		listens, busy, err := n.carries(ctx, driver)
		if err != nil {
			return err
		}
		if !listens && closedAt.IsZero() {
			closedAt = time.Now()
		}
		if !listens && (!busy || time.Since(closedAt) > defaultDrain) {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// carries reports whether a target listens for a route, and whether it has requests in flight.
func (n *Node) carries(ctx context.Context, driver sdk.Traffic) (listens, busy bool, err error) {
	ids, err := driver.List(ctx)
	if err != nil {
		return false, false, err
	}
	for _, id := range ids {
		seen, err := driver.Observe(ctx, id)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			continue
		}
		if err != nil {
			return false, false, err
		}
		listens, busy = listens || seen.Listening, busy || len(seen.Draining) > 0
		for i := range seen.Pools {
			busy = busy || slices.ContainsFunc(seen.Pools[i].Endpoints,
				func(e sdk.EndpointObservation) bool { return e.InFlight > 0 })
		}
	}
	return listens, busy, nil
}

// End removes the routes of a node that was drained and has left its cluster. Its proxies do not get updates any more,
// so they would send requests to instances that do not exist. End runs when the agent has ended and the instances serve
// on other nodes. The driver, which continues after this process, finishes the requests in flight.
func (n *Node) End() error {
	var errs []error
	for _, t := range n.Host.Targets() {
		if t.Kind != core.DriverTraffic || t.Scope == core.ScopeCluster {
			continue // the new lease holder manages shared targets
		}
		if err := n.endRoutes(&t); err != nil {
			errs = append(errs, fmt.Errorf("routes of %s %q still serve (instard teardown ends them): %w",
				t.Driver, t.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (n *Node) endRoutes(t *core.Target) error {
	ctx, cancel := context.WithTimeout(context.Background(), targetLimit)
	defer cancel()
	driver, err := n.Host.Traffic(t.Driver, t.Name)
	if err != nil {
		return err
	}
	ids, err := driver.List(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		seen, err := driver.Observe(ctx, id)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			continue
		}
		if err != nil {
			return err
		}
		drain := defaultDrain
		if route, known := state.Routes.Get(n.State.View(), id); known && route.Spec.Drain > 0 {
			drain = route.Spec.Drain.Std()
		}
		if err := driver.Remove(ctx, id, seen.Generation, drain); err != nil {
			return err
		}
		n.Logger.Info("a route of this node has ended", "route", id, "driver", t.Driver, "target", t.Name, "drain", drain)
	}
	return nil
}
