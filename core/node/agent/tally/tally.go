// Package tally turns the counters of one route in one data plane into the answers that a rollout is judged by, and
// decides when they are worth a record of the log.
package tally

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/sdk"
)

// Tally counts the answers at one route of one data plane.
type Tally struct {
	counters counters
	latest   map[int]*latest // by revision
	previous situation       // at the previous reading, and so in the time that the next one covers
	readAt   time.Time

	counted   core.RouteAnswers
	stepSince time.Time // when this node saw the current step begin

	reported   core.RouteAnswers
	reportedAt time.Time
}

// situation decides what the requests of some time count for.
type situation struct {
	rollout  string
	from, to int
	owner    int // the revision to which the data plane's own answers belong

	isHeld, isInMaintenance bool
	countsNew               bool // clients reach the new revision
	reachesOld              bool // the old revision gets new requests
	watchesReturn           bool
}

// New returns a tally that continues the report of an earlier run of the daemon, which may be empty.
func New(stored core.RouteAnswers) *Tally {
	return &Tally{latest: map[int]*latest{}, counted: stored, reported: stored}
}

// IsCounting reports whether the next reading counts for a rollout.
func (t *Tally) IsCounting() bool { return t.previous.countsNew || t.previous.watchesReturn }

// ReadBeforeChange takes a reading just before the route changes. The counters of an endpoint leave the route with it.
func (t *Tally) ReadBeforeChange(seen *sdk.Observation, now time.Time) {
	t.count(seen, &t.previous, now)
}

// Read takes a reading of the data plane. It needs readings between rollouts, too, to know the latest answers of the
// revision that the next one replaces. r is the newest rollout of the route's service, and active its active revision.
func (t *Tally) Read(seen *sdk.Observation, route *core.Route, r *core.Rollout, active int, now time.Time) {
	was, is := t.previous, t.situationOf(seen, route, r, active)
	oldOpen := t.count(seen, &is, now)
	t.previous = is
	if !r.CountsAnswers() {
		return
	}

	// The errors around a suspension may be effects of the machine that shuts down.
	isNew := t.counted.Rollout != r.ID()
	if isNew || r.Suspended != "" {
		t.counted = core.RouteAnswers{Rollout: r.ID(), LatestOld: t.counted.LatestOld}
	}
	if t.counted.Step != r.CurrentIndex() {
		t.counted.Step = r.CurrentIndex()
		t.counted.InStep = core.ComparedAnswers{}
		t.stepSince = now
	}
	if !was.countsNew {
		t.stepSince = now
	}

	// What ends at the old revision after the switch is only its slowest requests, so that would misdescribe it.
	if isNew || was.reachesOld {
		t.counted.LatestOld = oldOpen.replaceIn(t.latest[r.From].sum())
	}
}

func (t *Tally) situationOf(seen *sdk.Observation, route *core.Route, r *core.Rollout, active int) situation {
	s := situation{
		rollout: r.ID(), from: r.From, to: r.To, owner: active,
		isHeld: route.Hold != nil, isInMaintenance: route.Maintenance, watchesReturn: r.WatchesReturn(),
	}
	if link := route.Spec.Link; link != nil && link.Revision != 0 {
		s.owner = link.Revision
	}

	// A rolling rollout that goes back gives requests to its new revision until the last instance is replaced.
	isReturning := t.previous.countsNew && r.Phase == core.RolloutRollingBack
	isServing := r.CountsAnswers() && r.Suspended == ""
	s.countsNew = isServing || isReturning

	s.reachesOld = slices.ContainsFunc(seen.Pools, func(p sdk.PoolObservation) bool {
		return p.Revision == r.From && p.Weight > 0
	})
	return s
}

// count adds the requests since the previous reading, and returns those that are open at the old revision.
func (t *Tally) count(seen *sdk.Observation, is *situation, now time.Time) (oldOpen open) {
	was := &t.previous
	added, own := t.counters.advance(seen)
	added[was.owner] = added[was.owner].plus(excuse(own, was, is))
	t.remember(added, is)

	elapsed := core.Duration(now.Sub(t.readAt))
	t.readAt = now

	// The first reading of a rollout has the requests of its smoke checks, and the first of a daemon has all since the
	// start of the data plane.
	if was.rollout != is.rollout || t.counted.Rollout != is.rollout {
		return added[is.from].open
	}

	if was.countsNew {
		old := added[is.from]
		if !was.reachesOld {
			old = reading{}
		}
		for _, period := range []*core.ComparedAnswers{&t.counted.Total, &t.counted.InStep} {
			if period.New.Total() > 0 {
				period.Age += elapsed
			}
			period.New = added[is.to].addTo(period.New)
			period.Old = old.addTo(period.Old)
			if period.Age.Std() <= answers.WarmUp {
				period.AbandonedEarly = period.New.Abandoned
			}
		}
	}
	if was.watchesReturn {
		t.counted.Returned = added[is.from].change.addTo(t.counted.Returned)
	}
	return added[is.from].open
}

// excuse returns the answers of the data plane itself as they count for a revision. They do count, because a revision
// in a crash loop has no endpoint, and one with a wrong filter lets no request through.
func excuse(own reading, was, is *situation) reading {
	switch {
	case was.isInMaintenance || is.isInMaintenance:
		return reading{}

	// A route is held for a rollout, a failover, or the start of an idle service. Clients that get nothing in that time
	// are named, but do not blame the revision.
	case was.isHeld || is.isHeld:
		own.change.cancelled += own.change.failed + own.change.abandoned
		own.change.failed, own.change.abandoned = 0, 0
	}
	return own
}

// remember keeps the latest answers of the two revisions from which a rollout can start.
func (t *Tally) remember(added map[int]reading, is *situation) {
	for revision := range t.latest {
		if revision != is.from && revision != is.to {
			delete(t.latest, revision)
		}
	}

	for _, revision := range []int{is.from, is.to} {
		ended := added[revision].change.addTo(core.Answers{})
		if revision == 0 || ended.Total() == 0 {
			continue
		}
		if t.latest[revision] == nil {
			t.latest[revision] = &latest{}
		}
		t.latest[revision].add(ended)
	}
}
