package services

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// principal is the controller's name in the log.
const principal = "controller"

// roomEvery is how often a service without room searches again, because nothing tells it when there is room.
const roomEvery = 2 * time.Second

// stepped is the result of one step of a service.
type stepped struct {
	planning time.Duration // without the wait for the commit
	more     bool          // a part of the decision did not fit into the transaction
	moved    bool          // the rollout has changed, or instances were created
	gone     bool          // the service does not exist
	wake     time.Time
}

// stepSafely is step, with a panic as an error.
func (c *Controller) stepSafely(ctx context.Context, name string, cause uint64) (s stepped, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			c.views.markStale(name)
		}
	}()
	return c.step(ctx, name, cause)
}

// step plans a service and writes the decision in one transaction.
func (c *Controller) step(ctx context.Context, name string, cause uint64) (s stepped, err error) {
	p := &placement{Controller: c}
	defer func() { c.places.release(p.created) }() // no effect after places.keep
	exists, waiting := false, ""
	meta := core.Meta{Principal: principal, Verb: "service.update", Cause: cause}
	_, err = c.state.Update(ctx, meta, func(tx *state.Tx) error {
		begin := time.Now()
		defer func() { s.planning += time.Since(begin) }()
		p.begin()
		if state.IsFrozen(tx) {
			exists = true
			return nil
		}
		var view rollout.View
		view, exists = planning.ViewWith(tx, name, tx.Seq(), func(expected int) []rollout.Instance {
			return c.views.instances(tx, tx.Seq(), name, expected)
		})
		if !exists {
			c.views.forget(name)
			c.turns.end(name)
			return nil
		}
		view.DeferDrift = !c.turns.has(name, view.HasDrift(), nodeCount.Of(tx), p.writer.Now)
		d := rollout.Plan(view, p.writer.Now)
		s.wake, s.moved, waiting = d.Wake, d.Rollout != nil || len(d.Create) > 0, d.Waiting
		tx.Describe(d.Verb, d.Reason)
		if called := planning.PutLinks(tx, &view); len(called) > 0 && d.Empty() {
			tx.Describe("route.update", "it calls "+strings.Join(called, ", "))
		}
		p.writer.Write(tx, &view, &d)
		p.endWarm(tx, name)
		p.storeUnplaced(tx, &view, &d)
		if collect(tx, &view) && d.Empty() {
			tx.Describe("rollout.collect", "older than the newest rollouts")
		}
		return nil
	})
	if err != nil {
		return s, err
	}
	c.places.keep(p.created)
	s.more, s.gone = p.writer.More, !exists
	if p.noRoom != "" {
		c.log.Warn("no room for instances", "service", name, "reason", p.noRoom)
		if soon := c.now().Add(roomEvery); s.wake.IsZero() || soon.Before(s.wake) {
			s.wake = soon
		}
	}
	c.log.Debug("planned", "service", name, "waiting", waiting, "took", s.planning)
	return s, nil
}
