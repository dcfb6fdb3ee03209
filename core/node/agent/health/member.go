package health

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// unreadyEvery is the longest interval of a ready probe that fails. The other members may be waiting.
const unreadyEvery = time.Second

// Role is the result of the probes of a member of an ensemble.
type Role struct {
	Ready, Primary bool
	NotReady       string    // the failed ready probe; empty at first
	RollCall       time.Time // the last one after which all probes were repeated
}

// memberProbe is one probe of a member with its state.
type memberProbe struct {
	*Machine
	probe Prober
	retry time.Duration // the interval while it fails
	due   time.Time
}

// RunMember performs the probes of a member until ctx ends, and calls changed with every new role. last is the one that
// was reported before a restart. Each roll call repeats all probes at once.
func RunMember(
	ctx context.Context, e *core.EnsembleSpec, subject Subject, last Role, rollCalls <-chan time.Time, changed func(Role),
) {
	ready := newMemberProbes(e.Ready, subject, Verdict{Healthy: last.Ready, Reason: last.NotReady})
	primary := newMemberProbes(e.Primary, subject, Verdict{Healthy: last.Primary})
	for _, p := range ready {
		p.retry = min(p.retry, unreadyEvery)
	}

	all, called := slices.Concat(ready, primary), last.RollCall
	for {
		next := time.Now().Add(time.Hour)
		for i, p := range all {
			// Otherwise a primary that has just become ready would pass for a standby, and get its tasks.
			if i >= len(ready) && !last.Ready && firstFailure(ready).Healthy {
				p.due = time.Time{}
			}
			p.runIfDue(ctx, !called.Equal(last.RollCall))
			if p.due.Before(next) {
				next = p.due
			}
		}
		if ctx.Err() != nil {
			return // the results do not concern the instance
		}

		verdict := firstFailure(ready)
		role := Role{Ready: verdict.Healthy, NotReady: verdict.Reason, RollCall: called}
		role.Primary = len(primary) > 0 && firstFailure(primary).Healthy
		if role != last {
			last = role
			changed(role)
		}

		select {
		case <-ctx.Done():
			return
		case called = <-rollCalls:
		case <-time.After(time.Until(next)):
		}
	}
}

func newMemberProbes(checks []core.HealthCheck, subject Subject, last Verdict) (probes []*memberProbe) {
	for _, check := range checks {
		probe, err := NewProber(check, subject)
		if err != nil {
			probe = func(context.Context) error { return err }
		}
		machine := NewMachine(check, last, time.Time{}) // it gets no time to start, because a failure costs nothing
		probes = append(probes, &memberProbe{
			Machine: machine, probe: subject.Freezes.exclude(probe), retry: check.Interval.Std(),
		})
	}
	return probes
}

// runIfDue performs the probe. An unknown result means no, and so does a single failure in a roll call.
func (p *memberProbe) runIfDue(ctx context.Context, isRollCall bool) {
	if !isRollCall && time.Now().Before(p.due) {
		return
	}

	err := p.probe(ctx)
	if err != nil && (isRollCall || errors.Is(err, ErrUnknown)) {
		err = notReadyError{err}
	}
	now := time.Now()
	p.Observe(now, err)

	p.due = now.Add(p.retry)
	if p.Verdict().Healthy {
		p.due = now.Add(p.check.Interval.Std())
	}
}

func firstFailure(probes []*memberProbe) Verdict {
	for _, p := range probes {
		if !p.Verdict().Healthy {
			return p.Verdict()
		}
	}
	return Verdict{Healthy: true}
}
