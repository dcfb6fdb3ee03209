package agent

import (
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/core/node/agent/tally"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// countAnswers puts the answers that the service's rollout is judged by into the status. It returns the time until the
// next reading; 0: none is needed. The rest of the status must be up to date.
func (c *carrier) countAnswers(view *state.View, route *core.Route, seen *sdk.Observation) time.Duration {
	service, _ := state.Services.Get(view, c.service)
	rollout, exists := state.Rollouts.Get(view, core.RolloutID(c.service, service.Rollouts))
	revision, _ := state.Revisions.Get(view, core.RevisionID(c.service, rollout.To))
	hasOutcomes := state.HasLevel(view, core.LevelOutcomes)

	isKnownProtocol := hasOutcomes || route.Spec.Protocol == core.ProtocolHTTP
	isJudged := exists && isKnownProtocol && answers.IsJudged(&revision.Spec, &route.Spec)
	if seen == nil || !isJudged || !c.agent.countsRequests(c.key.target) {
		return 0
	}

	now := time.Now()
	c.tally.Read(seen, route, &rollout, service.Active, now)
	c.noteErrorRate(route, &rollout, revision.Spec.Rollout.MaxErrorRate)

	report := c.tally.Report(&rollout, !reflect.DeepEqual(c.status, c.reported), now)
	switch {
	case hasOutcomes:
		c.status.Answers = report
	case state.HasLevel(view, core.LevelLasting):
		c.status.Answers = tally.ForLevel14(report)
	}
	return tally.NextReading(&rollout, now)
}

// countDuringFailure is countAnswers for a route that is not in effect, such as one whose instances are on a dead node.
// Its clients fail just then. seen is nil if the data plane has not been read.
func (c *carrier) countDuringFailure(view *state.View, route *core.Route, seen *sdk.Observation) time.Duration {
	if !c.tally.IsCounting() {
		return 0
	}
	if seen == nil {
		seen, _ = c.observe() // the status has the failure
	}

	poll := c.countAnswers(view, route, seen)
	c.report()
	return poll
}

// noteErrorRate reports the share of errors when it crosses max_error_rate, for a metric and for an older leader. It
// stays until the revision's pool leaves the route.
func (c *carrier) noteErrorRate(route *core.Route, r *core.Rollout, limit float64) {
	var rates map[int]float64
	note := func(revision int, rate float64) {
		if rates == nil {
			rates = map[int]float64{}
		}
		rates[revision] = rate
	}

	counted := c.tally.Counted()
	for i := range route.Pools {
		revision := route.Pools[i].Revision
		rate, isReported := c.status.ErrorRate[revision]
		isWatched := revision == r.To && r.CountsAnswers() && limit > 0
		switch {
		case isWatched && answers.IsOverLimit(counted, limit) != (rate > limit):
			note(revision, answers.ErrorRate(counted))
		case isReported:
			note(revision, rate)
		}
	}
	c.status.ErrorRate = rates
}

// countBeforeChange reads the data plane once more before it gets another generation of the route.
func (c *carrier) countBeforeChange() {
	if !c.tally.IsCounting() {
		return
	}
	if seen, err := c.observe(); err == nil && seen != nil { // the apply reports a data plane that fails
		c.tally.ReadBeforeChange(seen, time.Now())
	}
}

func (a *Agent) countsRequests(key targetKey) bool {
	return slices.ContainsFunc(a.cfg.Host.Targets(), func(t core.Target) bool {
		isSame := t.Kind == core.DriverTraffic && t.Driver == key.driver && t.Name == key.name
		return isSame && t.Unsupported.Counts == ""
	})
}
