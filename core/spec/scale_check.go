package spec

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
)

// Bounds of automatic scaling.
const (
	maxScaleRules = 32
	maxSchedules  = 128
	maxQuery      = 4096
	// maxWindow is how long nodes keep their measurements.
	maxWindow = time.Hour
	// maxHold is how long a request may wait for an instance. maxHeld is how many requests may wait at a traffic node.
	maxHold = 10 * time.Minute
	maxHeld = 100_000
)

// scaleChecker checks the scale block of a service.
type scaleChecker struct {
	serviceChecker
	*core.ScaleSpec
}

func (s *serviceChecker) scale(d *core.Declared) {
	if d.Scale == nil {
		return
	}
	if d.NoScale {
		s.fault("Contradiction", "scale and no_scale exclude each other.", "scale")
	}
	c := scaleChecker{*s, d.Scale}
	c.bounds()
	if c.Mode != core.ScaleActs && c.Mode != core.ScaleObserves {
		c.wrong("Unknown mode", fmt.Sprintf("The mode must be %q, or %q to only record decisions; not %q.",
			core.ScaleActs, core.ScaleObserves, c.Mode), "mode")
	}
	if !(c.Tolerance > 0 && c.Tolerance < 1) {
		c.wrong("Out of range",
			fmt.Sprintf(`tolerance is the accepted distance between load and target. It must be greater than 0 and `+
				`less than 100%%, not %s. The default is 10%%.`, shareText(c.Tolerance)), "tolerance")
	}
	if c.WarmUp != 0 {
		s.duration("warm_up", c.WarmUp, time.Second, maxWindow, "scale", "warm_up")
	}
	if len(c.Targets)+len(c.Steps)+len(c.Schedules) == 0 {
		c.wrong("Nothing to follow",
			`The scale block needs a target, a step or a schedule, for example target "cpu" { value = "70%" }.`)
	}
	if len(c.Targets) > maxScaleRules || len(c.Steps) > maxScaleRules || len(c.Schedules) > maxSchedules {
		c.wrong("Too many", fmt.Sprintf("At most %d targets, %d steps and %d schedules are allowed.",
			maxScaleRules, maxScaleRules, maxSchedules))
		return
	}
	c.targets()
	c.steps()
	c.schedules()
	c.pace("out", &c.Out)
	c.pace("in", &c.In)
	c.hold()
}

// wrong adds a fault within the scale block.
func (c *scaleChecker) wrong(summary, detail string, path ...string) {
	c.fault(summary, detail, below(pathOf("scale"), path...)...)
}

func (c *scaleChecker) bounds() {
	switch {
	case c.Max < 1 || c.Max > MaxCount:
		c.wrong("Out of range", fmt.Sprintf("max must be between 1 and %d, not %d.", MaxCount, c.Max), "max")
	case c.Min < 0:
		c.wrong("Out of range", fmt.Sprintf("min must be 0 or greater, not %d.", c.Min), "min")
	case c.Min > c.Max:
		c.wrong("min over max", fmt.Sprintf("min is %d, which is greater than max, %d.", c.Min, c.Max), "min")
	}
}

// hold checks the bounds of requests that wait for the first instance.
func (c *scaleChecker) hold() {
	h := c.Hold
	if h == nil {
		return
	}
	c.duration("timeout", h.Timeout, time.Second, maxHold, "scale", "hold", "timeout")
	if h.Requests < 1 || h.Requests > maxHeld {
		c.wrong("Out of range",
			fmt.Sprintf("requests is how many requests can wait at each traffic node. It must be between 1 and %d, not %d.",
				maxHeld, h.Requests), "hold", "requests")
	}
	switch {
	case c.Mode == core.ScaleActs && !c.CanBeEmpty():
		c.wrong("Never used", "Requests wait only if the service can have no instances. Set min = 0, or remove hold.", "hold")
	case !c.getsRequests():
		c.wrong("Never used", "Requests need a route or a port, and the service has none. Remove hold.", "hold")
	}
}

func (c *scaleChecker) ruleName(kind, name string, seen map[string]bool) {
	if !ruleRE.MatchString(name) {
		c.wrong("Invalid name", fmt.Sprintf("%s %q: use 1 to 63 letters, digits, - and _.", kind, name), kind, name)
	}
	if seen[name] {
		c.wrong("Declared twice", fmt.Sprintf("There are two blocks %s %q.", kind, name), kind, name)
	}
	seen[name] = true
}

func (c *scaleChecker) targets() {
	seen := map[string]bool{}
	for i := range c.Targets {
		t := &c.Targets[i]
		c.ruleName("target", t.Name, seen)
		c.measured(&t.Measured, "target", t.Name)
		if t.Measure == core.MeasureFit {
			c.fit(t)
		}
		c.level(&t.Measured, "value", t.Value, "target", t.Name)
		if !(t.Value > 0) {
			c.wrong("Out of range",
				fmt.Sprintf("value is the load that each instance should have. It must be greater than 0, not %s.",
					levelText(t.Measure, t.Value)), "target", t.Name, "value")
		}
	}
}

func (c *scaleChecker) steps() {
	seen := map[string]bool{}
	for i := range c.Steps {
		t := &c.Steps[i]
		c.ruleName("step", t.Name, seen)
		c.measured(&t.Measured, "step", t.Name)
		if t.Measure == core.MeasureFit {
			c.wrong("Not for a step", `The measure fit has no thresholds. Write: target "fit" {}`, "step", t.Name)
		}
		if (t.Above == nil) == (t.Below == nil) {
			c.wrong("One threshold", "A step needs either above, to add instances, or below, to remove some.", "step", t.Name)
		}
		if t.Above != nil {
			c.level(&t.Measured, "above", *t.Above, "step", t.Name)
		}
		if t.Below != nil {
			c.level(&t.Measured, "below", *t.Below, "step", t.Name)
		}
		if !t.Change.Valid() || t.Change.None() {
			c.wrong("Invalid number of instances",
				fmt.Sprintf(`change is how many instances are added (with above) or removed (with below). Examples: `+
					`2, "25%%"; not %q.`, t.Change),
				"step", t.Name, "change")
		}
	}
}

// measured checks what a target or a step looks at.
func (c *scaleChecker) measured(m *core.Measured, at ...string) {
	if _, known := measures[m.Measure]; !known {
		c.wrong("Unknown measure", unknownMeasure(string(m.Measure)), below(at, "measure")...)
		return
	}
	if m.Measure != core.MeasureQuery {
		if m.Query != "" || m.Source != "" || m.Average {
			c.wrong("Not for this measure",
				fmt.Sprintf("query, source and average are for the measure %[2]q. instar measures %[1]s itself.",
					m.Measure, core.MeasureQuery), below(at, "query")...)
		}
		c.hasMeasure(m.Measure, at...)
		return
	}
	switch {
	case m.Query == "":
		c.wrong("Missing query",
			fmt.Sprintf("The measure %q needs a query that returns one number for the whole service.", core.MeasureQuery), at...)
	case len(m.Query) > maxQuery:
		c.wrong("Too long", fmt.Sprintf("A query has at most %d bytes.", maxQuery), below(at, "query")...)
	case strings.Contains(m.Query, "$__"):
		c.wrong("Unknown variable",
			"Variables of Grafana, which begin with $__, do not work here. Write their value, for example [5m] "+
				"instead of $__rate_interval.", below(at, "query")...)
	}
	if m.Source != "" {
		for part := range strings.SplitSeq(m.Source, "/") { // DRIVER/NAME, or NAME
			c.checkName("metrics target", part, below(pathOf("service", c.name, "scale"), below(at, "source")...)...)
		}
	}
}

// getsRequests reports whether requests can reach the service: through its routes, or from other services that call it.
func (c *scaleChecker) getsRequests() bool { return len(c.spec.Routes) > 0 || c.spec.LinkPort() != "" }

// hasMeasure rejects measures that the service cannot have.
func (c *scaleChecker) hasMeasure(m core.ScaleMeasure, at ...string) {
	switch m {
	case core.MeasureMemory:
		if c.spec.Resources.Memory == 0 {
			c.wrong("No memory limit",
				"The measure memory is a percentage of the memory limit, and the service has none. Add memory to its "+
					"resources block.", at...)
		}
	case core.MeasureRequests, core.MeasureInFlight, core.MeasureLatency:
		if !c.getsRequests() {
			c.wrong("Nothing to measure",
				fmt.Sprintf("%s is measured for requests, and this service has neither a route nor a port at which others call it.",
					m), at...)
		} else if len(c.spec.Routes) > 0 && m != core.MeasureInFlight &&
			!slices.ContainsFunc(c.spec.Routes, func(r core.RouteSpec) bool { return r.Protocol == core.ProtocolHTTP }) {
			c.wrong("Nothing to measure",
				fmt.Sprintf("%s is measured for HTTP requests, and the service has only tcp routes. Use in_flight, "+
					"the number of connections.", m), at...)
		}
	}
}

// level checks a value of a measure.
func (c *scaleChecker) level(m *core.Measured, attribute string, value float64, at ...string) {
	limited := m.Measure == core.MeasureMemory || m.Measure == core.MeasureCPU && c.spec.Resources.CPU != 0
	switch {
	case value < 0 && m.Measure != core.MeasureQuery || math.IsNaN(value) || math.IsInf(value, 0):
		c.wrong("Out of range", fmt.Sprintf("%s is not a valid value for %s.", numberOf(value), m.Measure),
			below(at, attribute)...)
	case limited && value >= 1:
		c.wrong("Never reached",
			fmt.Sprintf("An instance cannot use more than its limit, so the service would never scale out at %s of "+
				"%s. Use a lower value, for example %s.", shareText(value), m.Measure, exampleOf(m.Measure)),
			below(at, attribute)...)
	}
}

func (c *scaleChecker) schedules() {
	seen := map[string]bool{}
	for i := range c.Schedules {
		t := &c.Schedules[i]
		c.ruleName("schedule", t.Name, seen)
		valid := true
		for _, moment := range []struct{ name, text string }{{"from", t.From}, {"to", t.To}} {
			if _, err := readMoment(moment.text); err != nil {
				valid = false
				c.wrong("Invalid time", sentence(err.Error()), "schedule", t.Name, moment.name)
			}
		}
		if why := zoneFault(t.Zone); why != "" {
			valid = false
			c.wrong("Unknown time zone", why, "schedule", t.Name, "zone")
		}
		if err := scale.CheckSchedule(*t); err != nil && valid {
			c.wrong("Invalid schedule", sentence(err.Error()), "schedule", t.Name, "to")
		}
		if t.Min == nil && t.Max == nil {
			c.wrong("Nothing to change", "A schedule needs min, max or both.", "schedule", t.Name)
		}
		for name, n := range map[string]*int{"min": t.Min, "max": t.Max} {
			if n != nil && (*n < 0 || *n > MaxCount) {
				c.wrong("Out of range", fmt.Sprintf("%s must be between 0 and %d, not %d.", name, MaxCount, *n),
					"schedule", t.Name, name)
			}
		}
		switch {
		case t.Min != nil && t.Max != nil && *t.Min > *t.Max:
			c.wrong("min over max", fmt.Sprintf("min is %d and max is %d.", *t.Min, *t.Max), "schedule", t.Name, "min")
		case t.Min != nil && t.Max == nil && *t.Min > c.Max:
			c.wrong("min over max",
				fmt.Sprintf("min is %d, but the max of the scale block is %d. Increase that, or also set max here.", *t.Min, c.Max),
				"schedule", t.Name, "min")
		case t.Max != nil && t.Min == nil && *t.Max < c.Min:
			c.wrong("min over max",
				fmt.Sprintf("max is %d, but the min of the scale block is %d. Decrease that, or also set min here.", *t.Max, c.Min),
				"schedule", t.Name, "max")
		}
	}
}

// abbreviations are ambiguous abbreviations of time zones, with the names to use instead. The IANA database has some of
// them, but without daylight saving time.
var abbreviations = map[string]string{
	"EST": `"America/New_York"`, "EDT": `"America/New_York"`, "CST": `"America/Chicago" or "Asia/Shanghai"`,
	"CDT": `"America/Chicago"`,
	"MST": `"America/Denver" or "America/Phoenix"`, "MDT": `"America/Denver"`, "PST": `"America/Los_Angeles"`,
	"PDT":  `"America/Los_Angeles"`,
	"CEST": `"Europe/Berlin"`, "MEZ": `"Europe/Berlin"`, "MESZ": `"Europe/Berlin"`, "BST": `"Europe/London"`,
	"IST": `"Asia/Kolkata", "Asia/Jerusalem" or "Europe/Dublin"`,
}

func zoneFault(name string) string {
	if strings.EqualFold(name, "local") {
		return `Nodes can be in different time zones. Write the name of one, for example "Europe/Berlin".`
	}
	if others := abbreviations[strings.ToUpper(name)]; others != "" {
		return fmt.Sprintf("%q is ambiguous or has no daylight saving time. Write the name of a place: %s.", name, others)
	}
	if _, err := time.LoadLocation(name); err == nil &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == '.' }) {
		return ""
	}
	for _, other := range []string{strings.ReplaceAll(name, " ", "_"), strings.ToUpper(name), titled(name)} {
		if _, err := time.LoadLocation(other); err == nil && other != name {
			return fmt.Sprintf("No time zone named %q. Did you mean %q?", name, other)
		}
	}
	return fmt.Sprintf(`No time zone named %q. Use a name of the IANA database. Examples: "Europe/Berlin", `+
		`"America/Sao_Paulo", "UTC".`, name)
}

// titled writes "europe/berlin" as "Europe/Berlin".
func titled(name string) string {
	out, start := []byte(strings.ToLower(strings.ReplaceAll(name, " ", "_"))), true
	for i, c := range out {
		if start && c >= 'a' && c <= 'z' {
			out[i] -= 'a' - 'A'
		}
		start = c == '/' || c == '_' || c == '-'
	}
	return string(out)
}

func (c *scaleChecker) pace(name string, p *core.ScalePace) {
	c.duration("window", p.Window, 0, maxWindow, "scale", name, "window")
	c.duration("every", p.Every, time.Second, maxWindow, "scale", name, "every")
	for _, b := range p.Most {
		if b == "" || !b.Valid() {
			c.wrong("Invalid number of instances",
				fmt.Sprintf(`most must be a number of instances (example: 4) or a percentage of the count (example: `+
					`"50%%"), not %q.`, b), name, "most")
		}
	}
}

// AdmitScale normalises and checks the scale block of a service.
func AdmitScale(service string, s *core.Spec, declared core.ScaleSpec) (core.ScaleSpec, error) {
	d := core.Declared{Name: service, Spec: *s, Scale: normalScale(&declared)}
	c := &checker{}
	(&serviceChecker{checker: c, name: service, spec: &d.Spec}).scale(&d)
	return *d.Scale, faultsError(c.faults)
}
