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
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// roomEvery is how often a service without room searches again, because nothing tells it when there is room.
	roomEvery = 2 * time.Second

	// If planning a service takes longer than shortPlanning, the service rests for restFactor times as long, at most
	// maxRest, unless its rollout has moved. So planning uses a limited share of the time, even if many instances
	// report.
	shortPlanning = 2 * time.Millisecond
	restFactor    = 8
	maxRest       = time.Second
)

// stepped is the result of one step of a service.
type stepped struct {
	planning time.Duration // without the wait for the commit
	more     bool          // a part of the decision did not fit into the transaction
	moved    bool          // the rollout has changed, or instances were created
	gone     bool          // the service does not exist
	wake     time.Time
}

// result tells the queue when the service needs its next step.
func (s *stepped) result(now time.Time) loop.Result {
	result := loop.Result{Next: loop.Until(s.wake, now), More: s.more, Gone: s.gone}
	if s.planning > shortPlanning && !s.more && !s.moved {
		result.Rest = min(restFactor*s.planning, maxRest)
	}
	return result
}

// stepSafely is step, with a panic as an error.
func (c *controller) stepSafely(ctx context.Context, name string, cause uint64) (_ loop.Result, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			c.views.markStale(name)
		}
	}()
	s, err := c.step(ctx, name, cause)
	return s.result(c.Now()), err
}

// step plans a service and writes the decision in one transaction.
func (c *controller) step(ctx context.Context, name string, cause uint64) (s stepped, err error) {
	p := &placement{controller: c}
	defer func() { c.places.release(p.created) }() // no effect after places.keep
	exists, waiting := false, ""
	meta := core.Meta{Principal: loop.Principal, Verb: string(core.VerbServiceUpdate), Cause: cause}
	_, err = c.State.Update(ctx, meta, func(tx *state.Tx) error {
		begin := time.Now()
		defer func() { s.planning += time.Since(begin) }()
		p.begin()
		var view rollout.View
		view, exists = planning.ViewWith(tx, name, tx.Seq(), func(expected int) []rollout.Instance {
			return c.views.instances(tx, tx.Seq(), name, expected)
		})
		if !exists {
			c.views.forget(name)
			c.turns.end(name)
			return nil
		}
		needsTurn := view.HasDrift() && view.Ensemble == nil // members have turns of their own
		view.DeferDrift = !c.turns.has(name, needsTurn, nodeCount.Of(tx), p.writer.Now)
		d := rollout.Plan(view, p.writer.Now)
		s.wake, s.moved, waiting = d.Wake, d.Rollout != nil || len(d.Create) > 0, d.Waiting
		tx.Describe(d.Verb, d.Reason)
		if called := planning.PutLinks(tx, &view); len(called) > 0 && d.Empty() {
			tx.Describe(core.VerbRouteUpdate, "it calls "+strings.Join(called, ", "))
		}
		p.writer.Write(tx, &view, &d)
		p.endWarm(tx, name)
		p.storeUnplaced(tx, &view, &d)
		if collect(tx, &view) && d.Empty() {
			tx.Describe(core.VerbRolloutCollect, "older than the newest rollouts")
		}
		return nil
	})
	if err != nil {
		return s, err
	}
	c.places.keep(p.created)
	s.more, s.gone = p.writer.More, !exists
	if p.noRoom.Text != "" {
		c.Log.Warn("no room for instances", "service", name, "reason", p.noRoom.Text)
		if soon := c.Now().Add(roomEvery); s.wake.IsZero() || soon.Before(s.wake) {
			s.wake = soon
		}
	}
	c.Log.Debug("planned", "service", name, "waiting", waiting, "took", s.planning)
	return s, nil
}
