package scale

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// describe describes a decision in a sentence: "6 instances: 731 requests/s ÷ 120 = 6.1 → 7, held at 6 until 14:03:20
// by the scale-out window; would scale out above 132/s each".
func describe(d *core.ScaleDecision) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s: ", english.Count(d.From, "instance"))
	spec, i := &d.Basis.Spec, findDecisive(d)
	switch {
	case d.Basis.Waiting && d.From == 0:
		out.WriteString("a request waits for the first one")
	case d.Basis.Waiting:
		out.WriteString("a request waits, and the revision that serves has none")
	case i >= 0:
		out.WriteString(describeReading(spec, i, &d.Readings[i], d.From))
		if d.Readings[i].Busy {
			out.WriteString(" and open connections")
		}
		fmt.Fprintf(&out, " → %d", d.Wanted)
	case len(d.Readings) == 0:
		fmt.Fprintf(&out, "%d wanted", d.Wanted)
	default:
		out.WriteString("the load is not known")
	}
	for j := range d.Limits {
		if said := describeLimit(d, &d.Limits[j]); said != "" {
			out.WriteString(", " + said)
		}
	}
	if d.Mode == core.ScaleObserves && d.To != d.From {
		out.WriteString("; only observed")
	}
	if i >= 0 {
		out.WriteString(describeTurningPoints(d, i))
	}
	return out.String()
}

// findDecisive returns the index of the reading with the greatest count; negative if none is known.
func findDecisive(d *core.ScaleDecision) int {
	best, most := -1, -1
	for i := range d.Readings {
		r := &d.Readings[i]
		if r.Failure != "" {
			continue
		}
		reading := fromScaleReading(r)
		wants, applies := readingDemand(&d.Basis.Spec, i, &reading, d.From)
		if !applies {
			wants = 0 // shown only if no other reading is known
		}
		if wants > most || wants == most && r.Value > 0 && d.Readings[best].Value > 0 &&
			r.Load/r.Value > d.Readings[best].Load/d.Readings[best].Value {
			best, most = i, wants
		}
	}
	return best
}

// describeReading shows how a target computes its count, or what a step compares.
func describeReading(spec *core.ScaleSpec, i int, r *core.ScaleReading, count int) string {
	_, m := measuredAt(spec, i)
	name := r.Name
	if m.Measure != core.MeasureQuery {
		name = ""
	}
	total := r.Load + r.StartingLoad
	if i >= len(spec.Targets) {
		s := &spec.Steps[i-len(spec.Targets)]
		each, side, sign := formatQuantity(m, r.Load/float64(max(r.Instances, 1)), name)+" each", "over", "+"
		if s.Below != nil {
			side, sign = "under", "−"
		}
		if reading := fromScaleReading(r); !applies(&reading, s, count) {
			return fmt.Sprintf("%s, not %s %s", each, side, formatValue(m, r.Value))
		}
		return fmt.Sprintf("%s, %s %s: %s%s", each, side, formatValue(m, r.Value), sign, s.Change)
	}
	if m.Measure == core.MeasureLatency {
		each := r.Load / float64(max(r.Instances, 1))
		return fmt.Sprintf("%s for 99 of 100 requests, %d × %s ÷ %s = %s",
			formatValue(m, each), r.Instances, formatValue(m, each), formatValue(m, r.Value), formatNumber(r.Load/r.Value))
	}
	return fmt.Sprintf("%s ÷ %s = %s",
		formatQuantity(m, total, name), formatValue(m, r.Value), formatNumber(total/r.Value))
}

func applies(r *Reading, s *core.ScaleStep, count int) bool {
	_, ok := r.step(s, count)
	return ok
}

// formatValue formats a value in the unit of its measure.
func formatValue(m *core.Measured, v float64) string {
	switch m.Measure {
	case core.MeasureCPU, core.MeasureMemory:
		return formatNumber(v*100) + "%"
	case core.MeasureLatency:
		return time.Duration(v * float64(time.Second)).Round(time.Millisecond / 10).String()
	}
	return formatNumber(v)
}

// formatQuantity formats a value with the name of its measure.
func formatQuantity(m *core.Measured, v float64, name string) string {
	switch m.Measure {
	case core.MeasureCPU:
		return formatValue(m, v) + " cpu"
	case core.MeasureMemory:
		return formatValue(m, v) + " memory"
	case core.MeasureRequests:
		return formatValue(m, v) + " requests/s"
	case core.MeasureInFlight:
		return formatValue(m, v) + " requests in flight"
	case core.MeasureLatency:
		return formatValue(m, v)
	}
	return name + " " + formatValue(m, v)
}

// formatNumber formats a number with two or three significant digits.
func formatNumber(v float64) string {
	switch {
	case v >= 100 || v == math.Trunc(v):
		return strconv.FormatFloat(math.Round(v), 'f', -1, 64)
	case v >= 1:
		return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', 2, 64)
}

// describeLimit describes the effect of a limit.
func describeLimit(d *core.ScaleDecision, l *core.ScaleLimit) string {
	until, why := "", ""
	if !l.Until.IsZero() {
		until = " until " + formatClock(d.At, l.Until)
	}
	if l.Note != "" {
		why = " (" + l.Note + ")"
	}
	direction := "scale-out"
	if d.Wanted < d.From {
		direction = "scale-in"
	}
	switch l.By {
	case core.BoundTolerance:
		return fmt.Sprintf("within %s%% of the target", formatNumber(d.Basis.Spec.Tolerance*100))
	case core.BoundMissing:
		return fmt.Sprintf("held at %d: not all is known%s", l.To, why)
	case core.BoundWindow:
		return fmt.Sprintf("held at %d%s by the %s window", l.To, until, direction)
	case core.BoundPace:
		return fmt.Sprintf("held at %d%s by the %s pace", l.To, until, direction)
	case core.BoundRoom:
		return fmt.Sprintf("room for %d%s", l.To, why)
	case core.BoundRollout:
		return fmt.Sprintf("held at %d while rollout %s is under way", l.To, l.Note)
	case core.BoundOverride:
		return fmt.Sprintf("held at %d%s%s", l.To, until, why)
	case core.BoundWaiting:
		return fmt.Sprintf("%d is made at once", l.To)
	case core.BoundMin:
		return fmt.Sprintf("at least %d%s", l.To, why)
	case core.BoundMax:
		return fmt.Sprintf("at most %d%s", l.To, why)
	}
	return ""
}

// formatClock formats a time in UTC, with the date if it is more than a day away.
func formatClock(now, t time.Time) string {
	if t.Sub(now) >= 24*time.Hour {
		return t.UTC().Format("2006-01-02 15:04")
	}
	return t.UTC().Format(time.TimeOnly)
}

// describeTurningPoints describes at which load per instance the count would increase or decrease.
func describeTurningPoints(d *core.ScaleDecision, i int) string {
	r := &d.Readings[i]
	_, m := measuredAt(&d.Basis.Spec, i)
	unit := ""
	if m.Measure == core.MeasureRequests {
		unit = "/s"
	}
	bounds := BoundsAt(&d.Basis.Spec, d.At)
	var out []string
	if r.OutAbove > 0 && d.To <= d.From && d.From < bounds.Max {
		out = append(out, fmt.Sprintf("out above %s%s", formatValue(m, r.OutAbove), unit))
	}
	if r.InBelow > 0 && d.To >= d.From && d.From > bounds.Min {
		out = append(out, fmt.Sprintf("in below %s%s", formatValue(m, r.InBelow), unit))
	}
	if len(out) == 0 {
		return ""
	}
	return "; would scale " + strings.Join(out, ", ") + " each"
}
