package health

import (
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// firstRetry is the delay after the first failed probe of a starting instance. It doubles up to the interval of the
	// check. So a fast start is detected fast.
	firstRetry = 50 * time.Millisecond
	// minDelay is the minimum delay between two probes, and awaitedDelay the one while requests wait for the instance.
	minDelay     = 10 * time.Millisecond
	awaitedDelay = 2 * time.Millisecond
	// onePass is the longest healthy_for for which the first response is sufficient while requests wait for the
	// instance. It is the default of such services.
	onePass = 20 * time.Millisecond
	// reasonEvery is the minimum time between changes of the verdict that change only the reason.
	reasonEvery = 30 * time.Second
	// defaultFailures is the default for the number of consecutive failures that make an instance unhealthy.
	defaultFailures = 3
)

// Verdict is the result of the checks of an instance.
type Verdict struct {
	Healthy bool
	Reason  string // describes the last failed check; empty while healthy, and at first
	// Unreached: the checks do not get through to the instance.
	Unreached bool
}

// Machine is the state of one check. Observe takes the result of a probe; Verdict and Next follow from all results.
type Machine struct {
	check    core.HealthCheck
	started  time.Time
	passing  time.Time // start of the current series of passes; zero: the last probe failed
	passed   bool      // at least once
	failures int       // in a row
	verdict  Verdict
	reasonAt time.Time
	awaited  bool // see Subject
}

// NewMachine continues with the verdict that was reported last, so that a restart of the daemon does not make healthy
// instances unhealthy. A new instance has the zero Verdict.
func NewMachine(check core.HealthCheck, last Verdict, at time.Time) *Machine {
	if check.Failures <= 0 {
		check.Failures = defaultFailures
	}
	m := &Machine{check: check, started: at, verdict: last, passed: last.Healthy}
	if last.Healthy {
		m.verdict.Reason = ""
	}
	return m
}

// Verdict returns the current verdict.
func (m *Machine) Verdict() Verdict { return m.verdict }

// Observe takes the result of a probe that ended at the given time; nil: it passed. It returns whether the verdict has
// changed.
func (m *Machine) Observe(at time.Time, failure error) bool {
	switch {
	case failure == nil:
		return m.pass(at)
	case m.verdict.Healthy && errors.Is(failure, ErrUnknown):
		return false // an instance that serves stays in traffic (I10)
	}
	return m.fail(at, failure)
}

func (m *Machine) pass(at time.Time) bool {
	m.failures, m.passed = 0, true
	if m.passing.IsZero() {
		m.passing = at
	}
	if m.verdict.Healthy || at.Sub(m.passing) < m.healthyFor() {
		return false
	}
	m.verdict = Verdict{Healthy: true}
	return true
}

// healthyFor returns how long the check must pass until the instance is healthy. One connection is not enough:
// databases accept connections some time before they answer.
func (m *Machine) healthyFor() time.Duration {
	if d := m.check.HealthyFor.Std(); !m.awaited || m.check.Type == core.CheckTCP || d > onePass {
		return d
	}
	return 0
}

func (m *Machine) fail(at time.Time, failure error) bool {
	reason, unreached := failure.Error(), errors.As(failure, new(unreachedError))
	m.failures++
	if errors.As(failure, new(notReadyError)) {
		m.failures = max(m.failures, m.check.Failures)
	}
	m.passing = time.Time{}
	if m.failures < m.check.Failures || (!m.passed && m.starting(at)) {
		return false
	}
	if m.verdict.Healthy || m.verdict.Reason == "" || m.verdict.Unreached != unreached ||
		(at.Sub(m.reasonAt) >= reasonEvery && !cause.IsSame(m.verdict.Reason, reason)) {
		m.verdict, m.reasonAt = Verdict{Reason: reason, Unreached: unreached}, at
		return true
	}
	return false
}

// starting reports whether the instance may still be starting: it has never passed, and the time in which a running
// instance would become unhealthy is not over. Failures are not reported then.
func (m *Machine) starting(at time.Time) bool {
	return at.Sub(m.started) < time.Duration(m.check.Failures)*m.check.Interval.Std()
}

// Next returns the delay between a probe that ended at the given time and the next one.
func (m *Machine) Next(at time.Time) time.Duration {
	delay := m.check.Interval.Std()
	switch {
	case m.verdict.Healthy:
	case !m.passing.IsZero(): // probe exactly at the end of healthy_for
		delay = min(delay, m.healthyFor()-at.Sub(m.passing))
	case !m.passed && m.awaited: // requests wait at most a tenth longer than the program needs to start
		return max(min(delay, firstRetry, at.Sub(m.started)/10), awaitedDelay)
	case !m.passed && m.failures > 0 && m.failures < 16:
		delay = retry.Delay(firstRetry, delay, m.failures)
	}
	return max(delay, minDelay)
}
