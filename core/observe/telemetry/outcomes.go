package telemetry

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// outcomes are the phases in which a rollout can end. One that still retires the old revision counts as succeeded.
var outcomes = []core.RolloutPhase{
	core.RolloutSucceeded, core.RolloutRolledBack, core.RolloutFailed, core.RolloutSuperseded,
}

// outcomeMetrics count finished rollouts, failed instances and failed snapshots.
type outcomeMetrics struct {
	rollouts  *prometheus.CounterVec
	analyses  *prometheus.CounterVec
	duration  *prometheus.HistogramVec
	failures  *prometheus.CounterVec
	snapshots *prometheus.CounterVec
}

func newOutcomeMetrics() outcomeMetrics {
	return outcomeMetrics{
		rollouts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_rollouts_total",
			Help: "Rollouts that were done while this node led, by how they ended: succeeded, rolled_back, failed, superseded.",
		}, []string{"service", "outcome"}),
		analyses: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_rollout_analyses_total",
			Help: "Steps of rollouts that an analysis ended while this node led, by its outcome: pass, fail, " +
				"inconclusive, error.",
		}, []string{"service", "outcome"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "instar_rollout_duration_seconds", Buckets: []float64{5, 15, 30, 60, 120, 300, 600, 1800, 3600},
			Help: "Duration of the rollouts that ended while this node led, without the time for which the old " +
				"revision is kept warm.",
		}, []string{"service"}),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_instance_failures_total", Help: "Instances that failed or were lost while this node led.",
		}, []string{"service"}),
		snapshots: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_snapshot_failures_total",
			Help: "How often a schedule began to fail, or failed for another reason, while this node led.",
		}, []string{"schedule"}),
	}
}

func (m *outcomeMetrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.rollouts, m.analyses, m.duration, m.failures, m.snapshots}
}

// outcomeCounter increases the outcomeMetrics as the state changes. It remembers what it has counted.
type outcomeCounter struct {
	*Telemetry
	done   map[string]bool   // by rollout: whether it is done
	judged map[string]int    // by rollout: how many analyses have ended a step
	failed map[string]bool   // instances that have failed or are lost
	errors map[string]string // by schedule: its last error; empty: none
}

// Follow counts outcomes until ctx ends, while leads returns true. It does not count what had ended before it was
// called.
func (t *Telemetry) Follow(ctx context.Context, st *state.State, leads func() bool) error {
	watch := st.Watch(core.KindRollout, core.KindInstanceStatus, core.KindSchedule, core.KindService)
	defer watch.Stop()
	c := &outcomeCounter{
		Telemetry: t, done: map[string]bool{}, judged: map[string]int{}, failed: map[string]bool{},
		errors: map[string]string{},
	}
	c.readState(st.View())
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
		}
		view, count := st.View(), leads()
		for _, change := range watch.Take() {
			c.countChange(view, change, count)
		}
	}
}

// readState remembers the present outcomes without counting them.
func (c *outcomeCounter) readState(view *state.View) {
	for id := range state.Rollouts.All(view) {
		c.countRollout(view, id, false)
	}
	for id := range state.InstanceStatuses.All(view) {
		c.countInstance(view, id, false)
	}
	for name := range state.Schedules.All(view) {
		c.countSchedule(view, name, false)
	}
	for name := range state.Services.All(view) {
		c.initService(name)
	}
}

// initService exports the counters of a service with 0. Otherwise Prometheus would not see the first outcome as an
// increase.
func (c *outcomeCounter) initService(service string) {
	for _, outcome := range outcomes {
		c.outcomes.rollouts.WithLabelValues(service, outcome.String())
	}
	for _, outcome := range []core.Outcome{core.OutcomePass, core.OutcomeFail} {
		c.outcomes.analyses.WithLabelValues(service, string(outcome))
	}
	c.outcomes.failures.WithLabelValues(service)
}

func (c *outcomeCounter) countChange(view *state.View, change state.Change, count bool) {
	switch change.Kind {
	case core.KindRollout:
		c.countRollout(view, change.ID, count)
	case core.KindInstanceStatus:
		c.countInstance(view, change.ID, count)
	case core.KindSchedule:
		c.countSchedule(view, change.ID, count)
	case core.KindService:
		if _, there := state.Services.Get(view, change.ID); there {
			c.initService(change.ID)
		} else {
			c.removeService(change.ID)
		}
	default: // other kinds have no outcome
	}
}

func (c *outcomeCounter) countRollout(view *state.View, id string, count bool) {
	r, there := state.Rollouts.Get(view, id)
	if !there {
		delete(c.done, id)
		delete(c.judged, id)
		return
	}
	for i := c.judged[id]; count && i < len(r.Verdicts); i++ {
		c.outcomes.analyses.WithLabelValues(r.Service, string(r.Verdicts[i].Outcome)).Inc()
	}
	c.judged[id] = len(r.Verdicts)
	if count && r.Phase.Done() && !c.done[id] {
		outcome := r.Phase.String()
		if r.Phase.Good() {
			outcome = core.RolloutSucceeded.String()
		}
		c.outcomes.rollouts.WithLabelValues(r.Service, outcome).Inc()
		c.outcomes.duration.WithLabelValues(r.Service).Observe(max(0, r.PhaseAt.Sub(r.Started).Seconds()))
	}
	c.done[id] = r.Phase.Done()
}

func (c *outcomeCounter) countInstance(view *state.View, id string, count bool) {
	status, there := state.InstanceStatuses.Get(view, id)
	if !there || status.Run != "" || status.Phase != core.InstanceFailed && status.Phase != core.InstanceLost {
		delete(c.failed, id)
		return
	}
	if count && !c.failed[id] {
		c.outcomes.failures.WithLabelValues(status.Service).Inc()
	}
	c.failed[id] = true
}

func (c *outcomeCounter) countSchedule(view *state.View, name string, count bool) {
	sched, there := state.Schedules.Get(view, name)
	if !there {
		delete(c.errors, name)
		c.outcomes.snapshots.DeleteLabelValues(name)
		return
	}
	message := ""
	if sched.Failing != nil {
		message = sched.Failing.Error
	}
	failures := c.outcomes.snapshots.WithLabelValues(name)
	if count && message != "" && message != c.errors[name] {
		failures.Inc()
	}
	c.errors[name] = message
}

// removeService removes the counters of a deleted service. Otherwise they would add up as services come and go.
func (c *outcomeCounter) removeService(service string) {
	only := prometheus.Labels{"service": service}
	c.outcomes.rollouts.DeletePartialMatch(only)
	c.outcomes.analyses.DeletePartialMatch(only)
	c.outcomes.duration.DeletePartialMatch(only)
	c.outcomes.failures.DeletePartialMatch(only)
}
