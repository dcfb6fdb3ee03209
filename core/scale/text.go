package scale

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// describe describes a decision in a sentence: "6 instances: 731 requests/s ÷ 120 = 6.1, which needs 7, held at 6 until
// 14:03:20 by the scale-out window; would scale out above 132/s each".
func describe(d *core.ScaleDecision) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s: ", english.Count(d.From, "instance"))
	spec, i := &d.Basis.Spec, findDecisive(d)
	switch {
	case d.Basis.Waiting && d.From == 0:
		out.WriteString("a request waits for the first one")
	case d.Basis.Waiting:
		out.WriteString("a request waits, and the revision that serves has none")
	case i >= 0 && d.Readings[i].Note != "":
		out.WriteString(d.Readings[i].Note)
	case i >= 0:
		out.WriteString(describeReading(spec, i, &d.Readings[i], d.From))
		if d.Readings[i].Busy {
			out.WriteString(" and open connections")
		}
		if r := &d.Readings[i]; r.Idle && r.Load > 0 && d.Wanted == 0 {
			out.WriteString(", but the service is idle") // an idle instance uses some CPU and memory, too
		}
		fmt.Fprintf(&out, ", which needs %d", d.Wanted)
	case len(d.Readings) == 0:
		out.WriteString("no target or step asks for any")
	default:
		out.WriteString("the load is not known")
	}
	for _, l := range effectiveLimits(d) {
		if said := describeLimit(d, &l); said != "" {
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

// effectiveLimits leaves out a window or a pace after whose end the count would not change, because of min or max.
func effectiveLimits(d *core.ScaleDecision) (limits []core.ScaleLimit) {
	bounds := BoundsAt(&d.Basis.Spec, d.At)
	for _, l := range d.Limits {
		isDelay := l.By == core.BoundWindow || l.By == core.BoundPace
		switch {
		case isDelay && d.Wanted > d.From && l.To >= bounds.Max:
			l = core.ScaleLimit{By: core.BoundMax, To: bounds.Max, Note: scheduleNote(bounds.MaxBy)}
		case isDelay && d.Wanted < d.From && l.To <= bounds.Min:
			l = core.ScaleLimit{By: core.BoundMin, To: bounds.Min, Note: scheduleNote(bounds.MinBy)}
		}
		if !slices.ContainsFunc(limits, func(said core.ScaleLimit) bool { return said.By == l.By }) {
			limits = append(limits, l)
		}
	}
	return limits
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
		each := nameQuantity(m, formatValue(m, r.Load/float64(max(r.Instances, 1))), name) + " each"
		side, sign := "over", "+"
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
			formatValue(m, each), r.Instances, formatValue(m, each), formatValue(m, r.Value), formatQuotient(r.Load, r.Value))
	}

	unit := 1.0
	if percentSign(m) != "" {
		unit = 100
	}
	load, printed := formatDecisive(total*unit, r.Value*unit)
	return fmt.Sprintf("%s ÷ %s = %s", nameQuantity(m, load+percentSign(m), name), formatValue(m, r.Value),
		formatQuotient(printed, r.Value*unit))
}

// formatDecisive formats a load with as many digits as it takes to need the same count for a target. It also returns
// the number that it has printed.
func formatDecisive(load, target float64) (text string, printed float64) {
	const mostDecimals = 9
	text = formatNumber(load)
	for decimals := 1; ; decimals++ {
		printed, _ = strconv.ParseFloat(text, 64) // it is a number
		if ceilDiv(printed, target) == ceilDiv(load, target) || decimals > mostDecimals {
			return text, printed
		}
		text = strconv.FormatFloat(load, 'f', decimals, 64)
	}
}

func formatQuotient(load, target float64) string {
	text, _ := formatDecisive(load/target, 1)
	return text
}

func percentSign(m *core.Measured) string {
	if m.Measure == core.MeasureCPU || m.Measure == core.MeasureMemory {
		return "%"
	}
	return ""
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

// nameQuantity adds the name of its measure to a formatted value.
func nameQuantity(m *core.Measured, value, name string) string {
	switch m.Measure {
	case core.MeasureCPU:
		return value + " cpu"
	case core.MeasureMemory:
		return value + " memory"
	case core.MeasureRequests:
		return value + " requests/s"
	case core.MeasureInFlight:
		return value + " requests in flight"
	case core.MeasureLatency:
		return value
	}
	return name + " " + value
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
		return fmt.Sprintf("but stays at %d within %s%% of the target", l.To, formatNumber(d.Basis.Spec.Tolerance*100))
	case core.BoundMissing:
		return fmt.Sprintf("held at %d: not all is known%s", l.To, why)
	case core.BoundWindow:
		return fmt.Sprintf("held at %d%s by the %s window", l.To, until, direction)
	case core.BoundPace:
		return fmt.Sprintf("held at %d%s by the %s pace", l.To, until, direction)
	case core.BoundRoom:
		return fmt.Sprintf("but has room for %d%s", l.To, why)
	case core.BoundRollout:
		return fmt.Sprintf("held at %d while rollout %s is under way", l.To, l.Note)
	case core.BoundOverride:
		return fmt.Sprintf("held at %d%s%s", l.To, until, why)
	case core.BoundWaiting:
		return fmt.Sprintf("%d is made at once", l.To)
	case core.BoundMin:
		return fmt.Sprintf("but min is %d%s", l.To, why)
	case core.BoundMax:
		return fmt.Sprintf("but max is %d%s", l.To, why)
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
