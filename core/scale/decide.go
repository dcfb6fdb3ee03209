package scale

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Sample is the measured load of a service at one time.
type Sample struct {
	At       time.Time
	Readings []Reading // one for each target, then one for each step, in declared order
	// MayServe means that requests arrived or were in flight, or that this is unknown.
	MayServe bool
}

// Input is all that a decision depends on.
type Input struct {
	Scaling core.Scaling
	At      time.Time
	Count   int // the current desired count
	// Samples are those within the windows, oldest first. If the last one is older than At, the current load is unknown.
	Samples []Sample
	Changes []core.ScaleChange // recent changes by automatic scaling, oldest first
	Rollout string             // the id of the rollout in progress; empty: none
	Waiting bool               // requests wait for the first instance
	Woken   time.Time          // when requests last waited for the first instance; zero: never, or long ago
	Room    *core.ScaleRoom    // how many more instances have room; nil: enough
}

// Decide decides how many instances a service should have, and why.
func Decide(in *Input) core.ScaleDecision {
	spec := &in.Scaling.Spec
	d := core.ScaleDecision{
		Format: core.Format, Service: in.Scaling.Service, At: in.At.UTC().Round(0), Mode: spec.Mode, From: in.Count,
		Basis: &core.ScaleBasis{
			Spec: *spec, Rollout: in.Rollout, Room: in.Room, Waiting: in.Waiting,
			Changes: changesWithin(in.Changes, in.At, max(paceInterval(&spec.Out), paceInterval(&spec.In))),
		},
	}
	if o := in.Scaling.Override; o != nil && in.At.Before(o.Until) {
		d.Basis.Override = o
	}
	readings := currentReadings(in, len(spec.Targets)+len(spec.Steps))
	d.Readings = make([]core.ScaleReading, len(readings))
	for i := range readings {
		d.Readings[i] = toScaleReading(spec, i, &readings[i])
	}
	d.Basis.Least, d.Basis.Most = windowExtremes(in)
	applyLimits(&d)
	return d
}

// currentReadings returns the readings of the current sample, or failures if there is none.
func currentReadings(in *Input, count int) []Reading {
	if n := len(in.Samples); n > 0 && in.Samples[n-1].At.Equal(in.At) && len(in.Samples[n-1].Readings) == count {
		readings := slices.Clone(in.Samples[n-1].Readings)
		for i := range readings {
			if r := &readings[i]; !r.known() && r.Failure == "" {
				*r = Reading{Failure: "the load is not a number of 0 or more"}
			}
		}
		return readings
	}
	readings := make([]Reading, count)
	for i := range readings {
		readings[i].Failure = "nothing was measured"
	}
	return readings
}

// toScaleReading converts a reading to the form in which decisions store it.
func toScaleReading(spec *core.ScaleSpec, i int, r *Reading) core.ScaleReading {
	name, _ := measuredAt(spec, i)
	return core.ScaleReading{
		Name: name, Load: r.Load, Instances: r.Instances, Missing: r.Missing, Starting: r.Starting,
		StartingLoad: r.StartingLoad,
		Idle:         r.Idle, Busy: r.Busy, Partial: r.Partial, Failure: r.Failure, Value: threshold(spec, i),
		Note: r.Note,
	}
}

// fromScaleReading converts a stored reading back.
func fromScaleReading(r *core.ScaleReading) Reading {
	return Reading{
		Load: r.Load, Instances: r.Instances, Missing: r.Missing, Starting: r.Starting, StartingLoad: r.StartingLoad,
		Idle: r.Idle, Busy: r.Busy, Partial: r.Partial, Failure: r.Failure, Note: r.Note,
	}
}

// threshold returns the value with which a target or step compares its reading.
func threshold(spec *core.ScaleSpec, i int) float64 {
	if i < len(spec.Targets) {
		return spec.Targets[i].Value
	}
	switch s := &spec.Steps[i-len(spec.Targets)]; {
	case s.Above != nil:
		return *s.Above
	case s.Below != nil:
		return *s.Below
	}
	return 0
}

// applyLimits computes the count from the readings, and applies one limit after the other.
func applyLimits(d *core.ScaleDecision) {
	b := d.Basis
	readings := make([]Reading, len(d.Readings))
	for i := range d.Readings {
		readings[i] = fromScaleReading(&d.Readings[i])
	}
	demand := demandOf(&b.Spec, readings, d.From)
	d.Wanted = rawDemand(&b.Spec, readings, demand.count, d.From)
	for i := range d.Readings {
		if readings[i].Failure == "" {
			d.Readings[i].Wants, _ = readingDemand(&b.Spec, i, &readings[i], d.From)
			d.Readings[i].OutAbove, d.Readings[i].InBelow = turningPoints(&b.Spec, i, d.From)
		}
	}
	l := limiter{d: d, to: d.Wanted}
	l.limit(core.BoundTolerance, demand.count, time.Time{}, "")
	bounds := BoundsAt(&b.Spec, d.At)
	if o := b.Override; o != nil {
		count := d.From
		if o.Count != nil {
			count = *o.Count
		}
		l.hold(core.BoundOverride, count, o.Until, overrideNote(o))
	} else {
		l.moderate(&demand)
		if b.Waiting && l.to == 0 {
			l.limit(core.BoundWaiting, 1, time.Time{}, "")
		}
	}
	l.limit(core.BoundMin, max(l.to, bounds.Min), bounds.Until, scheduleNote(bounds.MinBy))
	l.limit(core.BoundMax, min(l.to, bounds.Max), bounds.Until, scheduleNote(bounds.MaxBy))
	d.To = l.to
	d.Text = describe(d)
}

func overrideNote(o *core.ScaleOverride) string {
	if o.Reason == "" {
		return o.By
	}
	return o.By + ": " + o.Reason
}

// scheduleNote names the schedule that has set a limit; empty if none has.
func scheduleNote(schedule string) string {
	if schedule == "" {
		return ""
	}
	return "schedule " + schedule
}

// rawDemand returns the count for the load without the tolerance.
func rawDemand(spec *core.ScaleSpec, readings []Reading, demand, count int) int {
	if demand != count || count == 0 {
		return demand
	}
	most := -1
	for i := range spec.Targets {
		if r := &readings[i]; r.Failure == "" {
			most = max(most, ceilDiv(r.Load+r.StartingLoad, spec.Targets[i].Value))
			if r.Busy {
				most = max(most, 1)
			}
		}
	}
	if most < 0 {
		return demand
	}
	return most
}

// turningPoints returns the loads per instance above and below which a target results in another count, or a step
// applies.
func turningPoints(spec *core.ScaleSpec, i, count int) (outAbove, inBelow float64) {
	if i >= len(spec.Targets) {
		s := &spec.Steps[i-len(spec.Targets)]
		if s.Above != nil {
			outAbove = *s.Above
		}
		if s.Below != nil {
			inBelow = *s.Below
		}
		return outAbove, inBelow
	}
	if count == 0 || spec.Targets[i].Measure == core.MeasureFit {
		return 0, 0
	}
	value := spec.Targets[i].Value
	return value * (1 + spec.Tolerance), value * min(1-spec.Tolerance, float64(count-1)/float64(count))
}

// missingNote describes which data of a target or step is missing.
func missingNote(spec *core.ScaleSpec, i int, r *Reading) string {
	name, _ := measuredAt(spec, i)
	switch {
	case r.Failure != "":
		return name + ": " + r.Failure
	case r.Partial != "":
		return name + ": " + r.Partial
	}
	return name + ": no data of " + english.Count(r.Missing, "instance")
}
