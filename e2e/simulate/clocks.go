package simulate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/clock"
)

// wrongBy is the error of a wrong clock. Only the instard of e2e/lib/clock has it; any other one is merely restarted.
const wrongBy = 30 * 24 * time.Hour

// clockAhead starts instard again with a clock that is ahead, on a node or on "all".
func (w *world) clockAhead(ctx context.Context, name string) error {
	return w.setClocks(ctx, name, wrongBy)
}

// clockBehind does nothing in a cluster, whose certificates would not be valid yet.
func (w *world) clockBehind(ctx context.Context, name string) error {
	if len(w.nodes) > 1 {
		return nil
	}
	return w.setClocks(ctx, name, -wrongBy)
}

func (w *world) clockRight(ctx context.Context, _ string) error { return w.setClocks(ctx, "all", 0) }

// setClocks also heals all faults, if it changes a clock.
func (w *world) setClocks(ctx context.Context, name string, offset time.Duration) error {
	var changed []int
	for i := range w.nodes {
		if (name == "all" || i == w.index(name)) && w.offsets[i] != offset {
			changed = append(changed, i)
		}
	}
	if len(changed) == 0 {
		return nil
	}

	if err := w.heal(ctx, ""); err != nil {
		return err
	}
	for _, i := range changed {
		w.offsets[i] = offset
		if err := errors.Join(w.kill(ctx, nodeNames[i]), clock.New(w.dir).Set(i+1, offset)); err != nil {
			return err
		}
	}
	return w.heal(ctx, "")
}

// followClockAdvice corrects the clocks if the status asks for it. That advice is no command of instar, but other
// advice can depend on it: to a node whose clock is far ahead, the failures of a service look too old to be named.
func (p *player) followClockAdvice(ctx context.Context, status *core.Status) error {
	if !namesClock(status) {
		return nil
	}
	return p.clockRight(ctx, "")
}

func namesClock(status *core.Status) bool {
	return slices.ContainsFunc(status.Risks, func(r core.Risk) bool { return r.Code == core.ProblemClock })
}

// realTime returns the time of this machine for a date of a node.
func realTime(date time.Time) time.Time {
	if time.Until(date) > wrongBy/2 {
		return date.Add(-wrongBy)
	}
	return date
}

// judgeClock writes a record while all clocks are right. It must tell its time, and the status must name a wrong date.
func (p *player) judgeClock(ctx context.Context) error {
	began := time.Now()
	if err := p.demand(ctx, "clock", "checkpoint create last"); err != nil {
		return err
	}

	status, err := p.api().Status(ctx)
	if err != nil {
		return err
	}
	record, err := p.api().Record(ctx, status.Seq)
	if err != nil {
		return err
	}

	meta := record.Txn.Meta
	isNamed := namesClock(&status)
	switch {
	case meta.When().Before(began) || meta.When().After(time.Now()):
		return violated("clock", "a record of %s says that it is of %s", began, meta.When())
	case meta.Time.After(time.Now()) && !isNamed:
		return violated("clock", "the log has reached %s, and the status does not say so", meta.Time)
	}
	return nil
}
