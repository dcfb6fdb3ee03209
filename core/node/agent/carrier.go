package agent

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/node/agent/tally"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// defaultDrain is the drain time of requests on a route whose spec is not known any more.
	defaultDrain = 30 * time.Second
	// applyTimeout is the timeout of a call that changes a data plane.
	applyTimeout = 30 * time.Second
	// settleStep is the minimum time between two checks of a route whose generation has not changed. So a thousand
	// draining instances do not cause a thousand checks.
	settleStep = 20 * time.Millisecond
)

// carrier manages one route at one target of this node: it applies the desired route, reads it back from the data
// plane, and reports the route in effect.
type carrier struct {
	agent   *Agent
	key     carrierKey
	service string
	planeID string // of the route at the driver
	id      string // of its status
	log     hclog.Logger

	ctx    context.Context // ends with the agent, or when the target must not carry the route any more
	letGo  context.CancelFunc
	parent context.Context
	wake   chan struct{}

	verify    atomic.Bool   // read the data plane before assuming that it has the route
	confirmed atomic.Uint64 // the generation in effect
	listens   atomic.Bool   // the data plane had a listener for the route

	// Used only by run's goroutine.
	applied  uint64      // the generation that the driver has accepted
	number   uint64      // the generation at the driver: see renumber
	has      *core.Route // the route that the data plane had at the last check
	status   core.RouteStatus
	reported core.RouteStatus
	trouble  time.Time // start of the current failure
	retry    retry.Backoff
	drain    retry.Backoff
	holding  holding
	tally    *tally.Tally
	held     bool // counted in Agent.heldRoutes
	outdated bool // the renewed certificate is not available yet

	usersFile string // of basic authentication
}

func newCarrier(ctx context.Context, a *Agent, key carrierKey, service, planeID string) *carrier {
	c := &carrier{
		agent: a, key: key, service: service, planeID: planeID, parent: ctx,
		id:    core.RouteStatusID(key.route, a.cfg.Node, key.target.name),
		log:   a.log.With("route", key.route, "driver", key.target.driver, "target", key.target.name),
		wake:  make(chan struct{}, 1),
		retry: retry.Backoff{First: 100 * time.Millisecond, Most: 5 * time.Second},
		drain: retry.Backoff{First: 50 * time.Millisecond, Most: time.Second},
	}
	c.ctx, c.letGo = context.WithCancel(ctx)
	c.status, _ = state.RouteStatuses.Get(a.view(), c.id)
	c.status.Format, c.status.Route, c.status.Node = core.Format, key.route, a.cfg.Node
	c.status.Driver, c.status.Target = key.target.driver, key.target.name
	c.reported, c.tally = c.status, tally.New(c.status.Answers)
	c.verify.Store(true)
	return c
}

func (c *carrier) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *carrier) verifySoon() {
	c.verify.Store(true)
	c.wakeUp()
}

// run manages the route until ctx ends.
func (c *carrier) run() {
	defer c.letGo()
	defer func() {
		if c.held {
			c.countHeld(false)
		}
	}()
	for {
		again, last := c.step(), time.Now()
		timer := time.NewTimer(again)
		if again == 0 {
			timer.Stop() // wait for a change
		}
		select {
		case <-c.ctx.Done():
			timer.Stop()
			c.abandon()
			return
		case <-c.wake:
			timer.Stop()
			c.pause(last)
		case <-timer.C:
		}
	}
}

// pause waits between two checks of an unchanged generation. A new generation ends it immediately.
func (c *carrier) pause(last time.Time) {
	timer := time.NewTimer(settleStep - time.Since(last))
	defer timer.Stop()
	for {
		route, ok := state.Routes.Get(c.agent.view(), c.key.route)
		if !ok || route.Generation != c.applied {
			return
		}
		select {
		case <-timer.C:
			return
		case <-c.wake:
		case <-c.ctx.Done():
			return
		}
	}
}

// abandon removes the route from a data plane that must not carry it any more, unless the status says that this is
// done.
func (c *carrier) abandon() {
	if c.parent.Err() != nil || c.status.Removed {
		return
	}
	for c.parent.Err() == nil {
		if c.wantedHere() || !c.agent.hasTraffic(c.key.target) || !c.agent.mayCarry(c.key.target) {
			return // the next carrier continues, on this node or another one
		}
		err := c.withDriver(c.parent, func(ctx context.Context, driver sdk.Traffic) error {
			return driver.Remove(ctx, c.planeID, max(c.applied, c.status.Generation), defaultDrain)
		})
		if err == nil {
			return
		}
		c.log.Warn("cannot remove the route, retrying", "error", err)
		waitToRetry(c.parent, &c.retry, err)
	}
}

// wantedHere reports whether the target must keep the route, also for a successor with another name.
func (c *carrier) wantedHere() bool {
	for _, route := range state.Routes.All(c.agent.view()) {
		if route.DataPlaneID() == c.planeID {
			return route.Spec.IsCarriedBy(c.key.target.driver, c.key.target.name) && c.agent.hasTraffic(c.key.target)
		}
	}
	return false
}

// step does the work that is possible now, and returns the time until the next step; 0: after the next change.
func (c *carrier) step() time.Duration {
	view := c.agent.view()
	route, ok := state.Routes.Get(view, c.key.route)
	if !ok || route.DataPlaneID() != c.planeID {
		return 0 // ctx will end soon
	}
	if isOlderThanRestore(view, route.Generation) {
		return c.openRestoredLink(&route) // traffic does not change until the leader has written the route again
	}
	err := c.holdNew(&route)
	var seen *sdk.Observation
	if err == nil {
		seen, err = c.ensureRoute(&route)
	}
	if err == nil {
		err = c.settleHold(&route)
	}
	if c.ctx.Err() != nil {
		return 0
	}
	if err != nil {
		c.verify.Store(true)
		poll := c.countDuringFailure(view, &route, seen)
		return sooner(poll, c.fail(err))
	}
	return c.succeed(view, &route, seen)
}

func (c *carrier) withDriver(ctx context.Context, call func(context.Context, sdk.Traffic) error) error {
	if !c.agent.mayCarry(c.key.target) {
		return errNotHolder
	}
	driver, err := c.agent.cfg.Host.Traffic(c.key.target.driver, c.key.target.name)
	if err != nil {
		return sdk.Unavailable(0, "%w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	return call(ctx, driver)
}

// fail reports why the desired generation is not in effect. A short outage of the driver is not reported.
func (c *carrier) fail(err error) time.Duration {
	now := time.Now()
	if c.trouble.IsZero() {
		c.trouble = now
		c.log.Warn("the route is not in effect", "error", err)
	}
	if sdk.CodeOf(err) != sdk.CodeUnavailable || now.Sub(c.trouble) > slowAfter {
		if failure := cause.Keep(c.status.Failure, err.Error()); failure != c.status.Failure {
			c.status.Failure, c.status.Unreached = failure, unreachedNode(err)
		}
		c.report()
	}
	return c.retry.Next()
}

// succeed reports the route in effect, and returns the time until the next step.
func (c *carrier) succeed(view *state.View, route *core.Route, seen *sdk.Observation) time.Duration {
	c.retry.Reset()
	c.trouble = time.Time{}
	c.status.Failure, c.status.Unreached = "", ""
	if c.status.Generation != route.Generation || c.status.AppliedAt.IsZero() {
		c.status.Generation, c.status.AppliedAt, c.status.Drift = route.Generation, time.Now().UTC(), nil
		c.drain.Reset()
	}
	c.endDrift(seen)
	c.status.Removed = route.Removed
	quiet, busy := quietOf(view, route, seen)
	if c.status.Generation != c.reported.Generation || !containsAll(c.status.Quiet, quiet) {
		c.status.Quiet = quiet
	}
	poll := c.noteWaiting(route, seen)
	poll = sooner(poll, c.countAnswers(view, route, seen))
	c.report()
	if c.confirmed.Swap(route.Generation) != route.Generation {
		c.agent.syncSmoke(c.parent, c.service)
	}
	if busy {
		poll = sooner(poll, c.drain.Next())
	}
	if c.outdated {
		poll = sooner(poll, certificatePoll)
	}
	return poll
}

// sooner returns the shorter of two delays. 0 means never.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// report queues the status if it has changed.
func (c *carrier) report() {
	if reflect.DeepEqual(c.status, c.reported) {
		return
	}
	status := c.status
	c.reported = status
	c.agent.reporter.Report(report.Observation{
		Kind: core.KindRouteStatus, ID: c.id, Size: 512 + 64*len(status.Quiet),
		Write: func(tx *state.Tx) {
			if _, ok := state.Routes.Get(tx, status.Route); !ok {
				return
			}
			if last, _ := state.RouteStatuses.Get(tx, c.id); last.Generation > status.Generation {
				return // from before a restart of the agent, whose replica was behind
			}
			state.RouteStatuses.Put(tx, c.id, status)
		},
	})
}
