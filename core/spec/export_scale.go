package spec

import (
	"slices"

	"github.com/instarhq/instar/core"
)

func (x *exporter) scale(s *core.ScaleSpec) {
	x.number("min", s.Min, -1)
	x.number("max", s.Max, -1)
	x.text("mode", string(s.Mode), string(core.ScaleActs))
	x.share("tolerance", s.Tolerance, defaultTolerance)
	x.duration("warm_up", s.WarmUp, 0)
	for _, t := range s.Targets {
		x.block("target", t.Name, func() {
			x.measured(t.Name, t.Measured)
			x.level("value", t.Measure, &t.Value)
		})
	}
	for _, t := range s.Steps {
		x.block("step", t.Name, func() {
			x.measured(t.Name, t.Measured)
			x.level("above", t.Measure, t.Above)
			x.level("below", t.Measure, t.Below)
			x.text("change", string(t.Change), "1")
		})
	}
	for _, t := range s.Schedules {
		x.block("schedule", t.Name, func() {
			x.period(t.From, t.To, t.Zone)
			if t.Min != nil {
				x.number("min", *t.Min, -1)
			}
			if t.Max != nil {
				x.number("max", *t.Max, -1)
			}
		})
	}
	x.pace("out", s.Out, defaultOut())
	x.pace("in", s.In, defaultIn())
	if s.Hold != nil {
		x.block("hold", "", func() {
			x.number("requests", s.Hold.Requests, core.DefaultHold.Requests)
			x.duration("timeout", s.Hold.Timeout, core.DefaultHold.Timeout.Std())
		})
	}
}

func (x *exporter) measured(name string, m core.Measured) {
	if m.Measure != core.MeasureQuery {
		x.text("measure", string(m.Measure), name)
	}
	x.text("query", m.Query, "")
	x.text("source", m.Source, "")
	x.flag("average", m.Average)
}

func (x *exporter) level(name string, measure core.ScaleMeasure, value *float64) {
	switch {
	case value == nil, measure == core.MeasureFit:
	case measure == core.MeasureCPU || measure == core.MeasureMemory:
		x.share(name, *value, -1)
	case measure == core.MeasureLatency:
		x.text(name, levelText(measure, *value), "")
	default:
		x.set(name, hclFloat(*value))
	}
}

func (x *exporter) pace(name string, p, usual core.ScalePace) {
	x.optionalBlock(name, func() {
		x.duration("window", p.Window, usual.Window.Std())
		x.duration("every", p.Every, usual.Every.Std())
		if !slices.Equal(p.Most, usual.Most) {
			x.set("most", hclList(p.Most, func(b core.Bound) string { return hclString(string(b)) }))
		}
	})
}
