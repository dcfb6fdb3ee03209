package scale

import (
	"time"

	"github.com/instarhq/instar/core"
)

// Tick is the distance of samples. Leaders decide at multiples of it, so that a new leader decides as the old one would
// have.
const Tick = 15 * time.Second

// maxGap is how long samples may be missing before the window assumes the current count for that time.
const maxGap = time.Minute

// Span returns how far back the samples of a decision must reach.
func Span(spec *core.ScaleSpec) time.Duration {
	return max(spec.Out.Window.Std(), spec.In.Window.Std())
}

// limiter applies limits to a count, and records those that change it.
type limiter struct {
	d  *core.ScaleDecision
	to int
}

func (l *limiter) limit(by core.ScaleBound, to int, until time.Time, note string) {
	if to != l.to {
		l.hold(by, to, until, note)
	}
}

// hold applies a limit, and records it even if it does not change the count.
func (l *limiter) hold(by core.ScaleBound, to int, until time.Time, note string) {
	l.to = to
	l.d.Limits = append(l.d.Limits, core.ScaleLimit{By: by, To: to, Until: until.UTC(), Note: note})
}

// moderate limits how fast the count follows the load, and keeps it while data is missing.
func (l *limiter) moderate(w *demand) {
	b, from := l.d.Basis, l.d.From
	switch {
	case l.to < from:
		if !w.complete {
			l.limit(core.BoundMissing, from, time.Time{}, w.missing)
		}
		if b.Most != nil {
			l.limit(core.BoundWindow, min(from, max(l.to, b.Most.Wanted)), b.Most.Until, "")
		}
		if b.Rollout != "" {
			l.limit(core.BoundRollout, from, time.Time{}, b.Rollout)
		}
		least, until := minByPace(&b.Spec.In, b.Changes, l.d.At, from)
		l.limit(core.BoundPace, max(l.to, min(least, from)), until, "")
	case l.to > from && from > 0: // the first instance is created without waiting for a window
		if b.Least != nil {
			l.limit(core.BoundWindow, max(from, min(l.to, b.Least.Wanted)), b.Least.Until, "")
		}
		most, until := maxByPace(&b.Spec.Out, b.Changes, l.d.At, from)
		l.limit(core.BoundPace, min(l.to, max(most, from)), until, "")
	}
	if room := b.Room; room != nil && l.to > from+room.Instances {
		l.limit(core.BoundRoom, from+room.Instances, time.Time{}, room.Lacks)
	}
}

// windowExtremes returns the smallest count for the load within the scale-out window, and the greatest one within the
// scale-in window. The demand of each sample is computed with the current count, so no earlier decision is needed.
func windowExtremes(in *Input) (least, most *core.ScalePast) {
	spec := &in.Scaling.Spec
	smallest := newStabilization(in, spec.Out.Window.Std(), func(a, b int) bool { return a < b })
	greatest := newStabilization(in, spec.In.Window.Std(), func(a, b int) bool { return a > b })
	readings := make([]Reading, len(spec.Targets)+len(spec.Steps))
	var served time.Time
	for i := range in.Samples {
		s := &in.Samples[i]
		if s.MayServe && (s.At.Equal(in.At) || s.At.After(greatest.from)) {
			served = s.At
		}
		if !s.At.Before(in.At) || len(s.Readings) != len(readings) {
			continue
		}
		copy(readings, s.Readings)
		for j := range spec.Targets { // the load at that time, with the current count
			r := &readings[j]
			r.Instances = max(in.Count-r.Missing-r.Starting, 0)
		}
		w := demandOf(spec, readings, in.Count)
		if w.known {
			smallest.add(s.At, w.count)
		}
		if w.complete {
			greatest.add(s.At, w.count)
		}
	}
	smallest.fillGap(in.At)
	greatest.fillGap(in.At)
	if in.Woken.After(greatest.from) { // no sample has the request that waited for the first instance
		greatest.consider(in.Woken, 1)
	}

	// Without a target, no reading asks for the last instance. It would stop under its clients, and be woken again.
	if !served.IsZero() {
		greatest.consider(served, 1)
	}
	return smallest.extreme, greatest.extreme
}

// stabilization finds the smallest or greatest demand within a stabilization window.
type stabilization struct {
	from    time.Time
	length  time.Duration
	count   int                 // the current desired count
	exceeds func(a, b int) bool // whether a is the more extreme demand
	known   time.Time           // the newest sample so far
	extreme *core.ScalePast     // nil: the window has no samples
}

func newStabilization(in *Input, length time.Duration, exceeds func(a, b int) bool) *stabilization {
	from := in.At.Add(-length)
	return &stabilization{from: from, length: length, count: in.Count, exceeds: exceeds, known: from}
}

func (w *stabilization) add(at time.Time, wanted int) {
	if at.After(w.from) {
		w.fillGap(at)
		w.known = at
		w.consider(at, wanted)
	}
}

// fillGap adds the current count if samples were missing for long before a time.
func (w *stabilization) fillGap(at time.Time) {
	if at.Sub(w.known) > maxGap {
		w.consider(at, w.count)
	}
}

func (w *stabilization) consider(at time.Time, wanted int) {
	if w.extreme == nil || !w.exceeds(w.extreme.Wanted, wanted) {
		w.extreme = &core.ScalePast{Wanted: wanted, Until: at.Add(w.length).UTC()}
	}
}

// paceInterval returns the period for which a pace limits the changes.
func paceInterval(p *core.ScalePace) time.Duration {
	if d := p.Every.Std(); d > 0 {
		return d
	}
	return Tick
}

// changesWithin returns the changes within a period that ends at a time.
func changesWithin(changes []core.ScaleChange, at time.Time, within time.Duration) []core.ScaleChange {
	for len(changes) > 0 && !changes[0].At.After(at.Add(-within)) {
		changes = changes[1:]
	}
	if len(changes) == 0 {
		return nil
	}
	return changes
}

// countBefore returns the count before the changes within a period that ends at a time, and when the first of them
// leaves the period.
func countBefore(changes []core.ScaleChange, at time.Time, within time.Duration, count int) (int, time.Time) {
	until := time.Time{}
	for _, c := range changesWithin(changes, at, within) {
		count -= c.By
		if until.IsZero() {
			until = c.At.Add(within)
		}
	}
	if until.IsZero() {
		until = at.Add(within)
	}
	return count, until
}

// maxByPace returns the greatest count that a pace allows, and when it allows more.
func maxByPace(p *core.ScalePace, changes []core.ScaleChange, at time.Time, count int) (most int, until time.Time) {
	if len(p.Most) == 0 {
		return maxCount, time.Time{}
	}
	before, until := countBefore(changes, at, paceInterval(p), count)
	for _, b := range p.Most {
		most = max(most, before+b.Up(before))
	}
	return most, until
}

// minByPace returns the smallest count that a pace allows, and when it allows fewer.
func minByPace(p *core.ScalePace, changes []core.ScaleChange, at time.Time, count int) (least int, until time.Time) {
	if len(p.Most) == 0 {
		return 0, time.Time{}
	}
	before, until := countBefore(changes, at, paceInterval(p), count)
	least = before
	for _, b := range p.Most {
		least = min(least, before-b.Up(before))
	}
	return max(least, 0), until
}
