package spec

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var (
	scaleSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "min"}, {Name: "max"}, {Name: "mode"}, {Name: "tolerance"}, {Name: "warm_up"},
		},
		Blocks: []hcl.BlockHeaderSchema{
			{Type: "target", LabelNames: []string{"name"}},
			{Type: "step", LabelNames: []string{"name"}},
			{Type: "schedule", LabelNames: []string{"name"}},
			{Type: "out"},
			{Type: "in"},
			{Type: "hold"},
		},
	}
	scaleTargetSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "measure"}, {Name: "query"}, {Name: "source"}, {Name: "average"}, {Name: "value"},
	}}
	scaleStepSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "measure"},
		{Name: "query"},
		{Name: "source"},
		{Name: "average"},
		{Name: "above"},
		{Name: "below"},
		{Name: "change"},
	}}
	scheduleSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "from", Required: true}, {Name: "to", Required: true}, {Name: "zone"}, {Name: "min"}, {Name: "max"},
	}}
	holdSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "timeout"}, {Name: "requests"}}}
	paceSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "window"}, {Name: "most"}, {Name: "every"}}}
)

// scale reads the scale block, which belongs to the service and not to its revisions.
func (s *serviceDecoder) scale(d *core.Declared) {
	block := s.one("scale")
	if block == nil {
		d.NoScale = true
		return
	}
	f := s.read(block, scaleSchema, s.at("scale")...)
	scale := &core.ScaleSpec{
		Min:       int(f.integer("min", defaultScaleMin)),
		Mode:      core.ScaleMode(f.text("mode", string(core.ScaleActs))),
		Tolerance: f.fraction("tolerance", defaultTolerance),
		Out:       defaultOut(),
		In:        defaultIn(),
	}
	if !d.KeepCount && scale.Mode != core.ScaleObserves {
		s.addError("Both count and scale", fmt.Sprintf(
			"With a scale block (%s), the number of instances is automatic, and count would reset it at every apply. "+
				"Remove one of them. A new service starts with min.",
			position(block.DefRange)), s.place("count"))
	}
	if f.given("max") {
		scale.Max = int(f.integer("max", 0))
	} else {
		f.require("max", "A scale block needs the maximum number of instances: max = 10.")
	}
	if f.given("warm_up") {
		scale.WarmUp = f.duration("warm_up", 0, true)
		if scale.WarmUp == 0 && !s.diags.HasErrors() {
			s.addError("Invalid duration",
				`"warm_up" must be greater than 0. The default is the time that instances of the service need to become healthy.`,
				f.place("warm_up"))
		}
	}
	f.rules(scale)
	for name, pace := range map[string]*core.ScalePace{"out": &scale.Out, "in": &scale.In} {
		if block := f.one(name); block != nil {
			s.read(block, paceSchema, below(f.path, name)...).pace(pace)
		}
	}
	if block := f.one("hold"); block != nil {
		h := s.read(block, holdSchema, below(f.path, "hold")...)
		scale.Hold = &core.Hold{
			Requests: h.positive("requests", core.DefaultHold.Requests),
			Timeout:  h.duration("timeout", core.DefaultHold.Timeout.Std(), false),
		}
	}
	d.Scale = scale
}

// rules reads targets, steps and schedules.
func (f *fields) rules(scale *core.ScaleSpec) {
	f.each("target", func(name string, block *hcl.Block) {
		t := f.read(block, scaleTargetSchema, below(f.path, "target", name)...)
		target := core.ScaleTarget{Name: name, Measured: t.measured(name, block.LabelRanges[0])}
		switch {
		case t.given("value"):
			target.Value = t.level("value", target.Measure)
		case target.Measure == core.MeasureFit: // it counts machines, and each is one instance
			target.Value = 1
		default:
			t.require("value", fmt.Sprintf("A target needs the load that each instance should have: value = %s.",
				exampleOf(target.Measure)))
		}
		scale.Targets = append(scale.Targets, target)
	})
	f.each("step", func(name string, block *hcl.Block) {
		t := f.read(block, scaleStepSchema, below(f.path, "step", name)...)
		step := core.ScaleStep{
			Name: name, Measured: t.measured(name, block.LabelRanges[0]), Change: core.Bound(t.text("change", "1")),
		}
		for attribute, threshold := range map[string]**float64{"above": &step.Above, "below": &step.Below} {
			if t.given(attribute) {
				level := t.level(attribute, step.Measure)
				*threshold = &level
			}
		}
		scale.Steps = append(scale.Steps, step)
	})
	f.each("schedule", func(name string, block *hcl.Block) {
		t := f.read(block, scheduleSchema, below(f.path, "schedule", name)...)
		scale.Schedules = append(scale.Schedules, core.ScaleSchedule{
			Name: name, From: t.text("from", ""), To: t.text("to", ""), Zone: t.text("zone", defaultZone),
			Min: t.optional("min"), Max: t.optional("max"),
		})
	})
}

// pace reads how fast the count changes in one direction. Missing attributes keep their defaults.
func (f *fields) pace(p *core.ScalePace) {
	if f.given("window") {
		p.Window = f.duration("window", p.Window.Std(), true)
	}
	if f.given("every") {
		p.Every = f.duration("every", p.Every.Std(), false)
	}
	if bounds := f.oneOrMore("most"); bounds != nil {
		p.Most = bounds
	}
}

// oneOrMore reads bounds: one, or a list.
func (f *fields) oneOrMore(name string) []core.Bound {
	v, rng, ok := f.value(name, cty.DynamicPseudoType)
	if !ok {
		return nil
	}
	if !v.Type().IsTupleType() && !v.Type().IsListType() && !v.Type().IsSetType() {
		v = cty.TupleVal([]cty.Value{v})
	}
	list, err := toType(v, cty.List(cty.String))
	if err != nil || !list.IsWhollyKnown() || list.IsNull() || list.LengthInt() == 0 {
		f.addError("Wrong type of value",
			fmt.Sprintf(`%q must be a number of instances, a percentage, or a list of both. Examples: 4, "50%%", [4, "100%%"].`,
				name), rng)
		return nil
	}
	var out []core.Bound
	for it := list.ElementIterator(); it.Next(); {
		_, element := it.Element()
		if element.IsNull() {
			f.addError("Wrong type of value", fmt.Sprintf("A value of %q is null.", name), rng)
			return nil
		}
		out = append(out, core.Bound(element.AsString()))
	}
	return out
}

// optional reads a whole number that may be left out.
func (f *fields) optional(name string) *int {
	const missing = -1 << 40
	n := int(f.integer(name, missing))
	if n == missing {
		return nil
	}
	return &n
}

// fraction reads a percentage or fraction: "10%" or 0.1.
func (f *fields) fraction(name string, fallback float64) float64 {
	v, rng, ok := f.value(name, cty.String)
	if !ok {
		return fallback
	}
	n, err := parseShare(name, v.AsString())
	if err != nil {
		f.addError("Invalid percentage", sentence(err.Error()), rng)
		return fallback
	}
	return n
}

// level reads a value of a measure.
func (f *fields) level(name string, measure core.ScaleMeasure) float64 {
	v, rng, ok := f.value(name, cty.String)
	if !ok {
		return 1 // the cause is reported, or the value is null
	}
	n, err := parseLevel(measure, v.AsString())
	if err != nil {
		f.addError("Invalid value", sentence(err.Error()), rng)
		return 1
	}
	return n
}

// measured reads the measure of a target or step. By default, the name of the block is the measure.
func (f *fields) measured(name string, label hcl.Range) core.Measured {
	m := core.Measured{
		Measure: core.ScaleMeasure(f.text("measure", name)), Query: strings.TrimSpace(f.text("query", "")),
		Source: f.text("source", ""),
	}
	if v, _, ok := f.value("average", cty.Bool); ok {
		m.Average = v.True()
	}
	if f.given("query") && !f.given("measure") {
		m.Measure = core.MeasureQuery
	}
	if _, known := measures[m.Measure]; !known {
		at := label
		if f.given("measure") {
			at = f.place("measure")
		}
		f.addError("Unknown measure", unknownMeasure(string(m.Measure)), at)
		m.Measure = core.MeasureQuery // so that the value causes no second error
	}
	return m
}

// measures are the valid measures, each with an example of a value.
var measures = map[core.ScaleMeasure]string{
	core.MeasureCPU: `"70%"`, core.MeasureMemory: `"80%"`, core.MeasureRequests: "120", core.MeasureInFlight: "50",
	core.MeasureLatency: `"250ms"`, core.MeasureQuery: "50", core.MeasureFit: "1",
}

func exampleOf(m core.ScaleMeasure) string { return measures[m] }

// otherNames are names of the measures in other programs.
var otherNames = map[string]core.ScaleMeasure{
	"mem": core.MeasureMemory, "ram": core.MeasureMemory, "rps": core.MeasureRequests, "qps": core.MeasureRequests,
	"rate":    core.MeasureRequests,
	"request": core.MeasureRequests, "requests_per_second": core.MeasureRequests, "http": core.MeasureRequests,
	"concurrency": core.MeasureInFlight,
	"connections": core.MeasureInFlight, "inflight": core.MeasureInFlight, "in-flight": core.MeasureInFlight,
	"p99":           core.MeasureLatency,
	"response_time": core.MeasureLatency, "duration": core.MeasureLatency, "cpu_percent": core.MeasureCPU,
	"processor": core.MeasureCPU,
}

func unknownMeasure(name string) string {
	known := make([]string, 0, len(measures))
	for m := range measures {
		if m != core.MeasureQuery && m != core.MeasureFit {
			known = append(known, string(m))
		}
	}
	slices.Sort(known)
	hint := suggest(name, known)
	if m, is := otherNames[strings.ToLower(name)]; is {
		hint = fmt.Sprintf(" Did you mean %q?", m)
	}
	return fmt.Sprintf("No measure named %q.%s instar measures %s. For anything else, add a query.",
		name, hint, names(known))
}

func defaultOut() core.ScalePace {
	return core.ScalePace{Most: []core.Bound{"4", "100%"}, Every: core.Duration(15 * time.Second)}
}

func defaultIn() core.ScalePace {
	return core.ScalePace{
		Window: core.Duration(5 * time.Minute), Most: []core.Bound{"100%"}, Every: core.Duration(15 * time.Second),
	}
}

// warnScale warns of scale blocks that are valid, but probably not what the user wants.
func (e *evaluation) warnScale(d *core.Declared) {
	at := func(path ...string) hcl.Range {
		rng, _ := e.places.find(below(pathOf("service", d.Name, "scale"), path...))
		return rng
	}
	for i := range d.Scale.Targets {
		if t := &d.Scale.Targets[i]; t.Measure == core.MeasureCPU && d.Spec.Resources.CPU == 0 {
			e.addWarning("Percentage of one core", fmt.Sprintf(
				"The service %q has no cpu limit in its resources block, so %s means a percentage of one core.",
				d.Name, levelText(t.Measure, t.Value)), at("target", t.Name, "value"))
		}
	}
	for i := range d.Scale.Schedules {
		t := &d.Scale.Schedules[i]
		from, _ := readMoment(t.From)
		to, _ := readMoment(t.To)
		if begins, ends := longNight(from, to); begins != "" {
			e.addWarning("Longer than a day", fmt.Sprintf(
				"The schedule %q lasts from %s %02d:%02d to %s %02d:%02d. If it should end on the next day, the days "+
					"in to must follow those in from.",
				t.Name, begins, from.minute/60, from.minute%60, ends, to.minute/60, to.minute%60), at("schedule", t.Name, "to"))
		}
	}
}
