package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

const (
	// holdShare is the part of a hold's timeout after which the hold is repeated. Data planes end a hold that is not
	// repeated.
	holdShare = 3
	// heldPoll is the interval at which the agent checks whether requests wait at a held route. With many held routes, the
	// interval is heldEach for each of them, which limits the total cost.
	heldPoll = 200 * time.Millisecond
	heldEach = 10 * time.Millisecond
)

// holding is the known state of the hold at a data plane. The zero value means unknown.
type holding struct {
	by    core.Hold // its limits
	since time.Time // when this carrier has set it; zero: it has not
	ended bool      // the data plane does not hold requests
}

// holdNew tells the data plane to hold new requests, before a route without instances is applied. The call is repeated
// while the route is held.
func (c *carrier) holdNew(route *core.Route) error {
	if route.Hold == nil || route.Removed {
		return nil
	}
	h := &c.holding
	if !c.verify.Load() && h.by == *route.Hold && time.Since(h.since) < h.by.Timeout.Std()/holdShare {
		return nil
	}
	limits := sdk.HoldLimits{Requests: route.Hold.Requests, Timeout: route.Hold.Timeout.Std()}
	err := c.withHolder(func(ctx context.Context, driver sdk.Traffic) error {
		return driver.Hold(ctx, route.DataPlaneID(), limits)
	})
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound: // the data plane does not have the route yet
		c.holding = holding{}
		return nil
	case sdk.CodeUnsupported:
		if h.since.IsZero() {
			c.log.Warn("the traffic driver cannot hold requests, so requests fail while the service has no instance")
		}
	default:
		if err != nil {
			return err
		}
	}
	c.holding = holding{by: *route.Hold, since: time.Now()}
	return nil
}

// settleHold releases the held requests when the route in effect has instances.
func (c *carrier) settleHold(route *core.Route) error {
	switch {
	case route.Removed, route.Hold == nil && c.holding.ended:
		return nil
	case route.Hold != nil:
		if c.holding.since.IsZero() {
			return c.holdNew(route)
		}
		return nil
	}
	err := c.withHolder(func(ctx context.Context, driver sdk.Traffic) error {
		return driver.Release(ctx, route.DataPlaneID())
	})
	if code := sdk.CodeOf(err); err != nil && code != sdk.CodeNotFound && code != sdk.CodeUnsupported {
		return err
	}
	c.holding = holding{ended: true}
	return nil
}

// withHolder is like withDriver, but returns CodeUnsupported if the driver does not declare the capability to hold
// requests. Such a driver is not called, because its answer is undefined.
func (c *carrier) withHolder(call func(context.Context, sdk.Traffic) error) error {
	return c.withDriver(c.ctx, func(ctx context.Context, driver sdk.Traffic) error {
		d, err := driver.Describe(ctx)
		if err != nil {
			return err
		}
		if !slices.Contains(d.Capabilities, sdk.CapHold) {
			return sdk.Unsupported("the driver %s cannot hold requests", d.Name)
		}
		return call(ctx, driver)
	})
}

// noteWaiting records since when requests wait, and returns the delay until the next check; 0: the route is not held.
func (c *carrier) noteWaiting(route *core.Route, seen *sdk.Observation) time.Duration {
	held := route.Hold != nil && !route.Removed
	if c.held != held {
		c.countHeld(held)
	}
	switch {
	case !held || seen == nil || seen.Held == 0:
		c.status.Waiting = time.Time{}
	case c.status.Waiting.IsZero():
		c.status.Waiting = time.Now().UTC()
	}
	if !held {
		return 0
	}
	return max(heldPoll, time.Duration(c.agent.heldRoutes.Load())*heldEach)
}

func (c *carrier) countHeld(held bool) {
	c.held = held
	if held {
		c.agent.heldRoutes.Add(1)
	} else {
		c.agent.heldRoutes.Add(-1)
	}
}
