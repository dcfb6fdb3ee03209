package spec_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// scaled returns a service that supports all measures.
func scaled(body string) string {
	return strings.Replace(good, "  health \"http\" {}\n",
		"  health \"http\" {}\n  resources {\n    cpu    = 500\n    memory = \"64MiB\"\n  }\n  scale {\n"+body+"\n  }\n", 1)
}

func scaleOf(t *testing.T, body string) core.ScaleSpec {
	t.Helper()
	set, sources, diags := tryEvaluate(t, scaled(body), spec.Options{})
	if len(diags) > 0 {
		t.Fatalf("%s:\n%s", body, text(t, diags, sources.Files()))
	}
	if err := spec.Validate(set, testDrivers); err != nil {
		t.Errorf("what Evaluate accepts, Validate refuses: %v", err)
	}
	return *set.Services[0].Scale
}

func TestScaleDefaults(t *testing.T) {
	s := scaleOf(t, "max = 40\ntarget \"cpu\" {\n value = \"70%\"\n}")
	second := core.Duration(time.Second)
	if s.Min != 1 || s.Max != 40 || s.Mode != core.ScaleActs || s.Tolerance != 0.1 || s.WarmUp != 0 ||
		s.Out.Window != 0 || s.Out.Every != 15*second || len(s.Out.Most) != 2 || s.In.Window != 300*second ||
		len(s.In.Most) != 1 {
		t.Errorf("got %+v", s)
	}
}

// A service that scales to zero has limits for the time and number of waiting requests.
func TestHoldOfScale(t *testing.T) {
	const target = "max = 9\ntarget \"requests\" {\n value = 100\n}\n"
	if s := scaleOf(t, "min = 0\n"+target); s.Hold != nil || !s.CanBeEmpty() {
		t.Errorf("got %+v", s)
	}
	s := scaleOf(t, "min = 0\n"+target+"hold {\n timeout = \"20s\"\n}")
	if s.Hold == nil || *s.Hold != (core.Hold{Requests: 1000, Timeout: core.Duration(20 * time.Second)}) {
		t.Errorf("got %+v", s.Hold)
	}
	for body, want := range map[string]string{
		target + "hold {\n timeout = \"20s\"\n}":               "Set min = 0, or remove hold",
		"min = 0\n" + target + "hold {\n timeout = \"20m\"\n}": "10m",
		"min = 0\n" + target + "hold {\n requests = 0\n}":      "must be at least 1",
		"min = 0\n" + target + "hold {\n time = \"20s\"\n}":    `named "time"`,
	} {
		_, sources, diags := tryEvaluate(t, scaled(body), spec.Options{})
		if got := text(t, diags, sources.Files()); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

// The same amount can be written in several ways.
func TestScaleValues(t *testing.T) {
	for body, want := range map[string]float64{
		`target "cpu" { value = "70%" }`:                             0.7,
		`target "cpu" { value = 0.7 }`:                               0.7,
		`target "cpu" { value = "7 %" }`:                             0.07,
		`target "memory" { value = "99.5%" }`:                        0.995,
		`target "requests" { value = 120 }`:                          120,
		`target "requests" { value = "120/s" }`:                      120,
		`target "requests" { value = "120 rps" }`:                    120,
		`target "requests" { value = "1200/min" }`:                   20,
		`target "in_flight" { value = "50" }`:                        50,
		`target "latency" { value = "250ms" }`:                       0.25,
		"target \"queue\" {\nquery = \"sum(x)\"\nvalue = 50\n}":      50,
		"target \"ratio\" {\nquery = \"avg(x)\"\nvalue = \"80%\"\n}": 0.8,
		"target \"busy\" {\nmeasure = \"cpu\"\nvalue = \"60%\"\n}":   0.6,
	} {
		if got := scaleOf(t, "max = 9\n"+body).Targets[0].Value; got != want {
			t.Errorf("%s: %v, want %v", body, got, want)
		}
	}
}

// The store always has the same spelling for days of the week.
func TestScheduleSpellings(t *testing.T) {
	for given, want := range map[string]string{
		"Mon-Fri 07:45": "Mon-Fri 07:45", "mon-fri 7:45": "Mon-Fri 07:45", "MO-FR 07:45": "Mon-Fri 07:45",
		"Monday-Friday 07:45": "Mon-Fri 07:45",
		"Mon – Fri  07.45":    "Mon-Fri 07:45", "weekdays 07:45": "Mon-Fri 07:45",
		"Mon,Tue,Wed,Thu,Fri 07:45": "Mon-Fri 07:45", "Mon 07:45:00": "Mon 07:45",
		"sat, sun 10:00": "Sat,Sun 10:00", "weekend 10h00": "Sat,Sun 10:00", "Sun Sat 10:00": "Sat,Sun 10:00",
		"Fri-Mon 22:00": "Fri-Mon 22:00",
		"07:45":         "07:45", "daily 07:45": "07:45", "Mon-Sun 07:45": "07:45", "Wed-Tue 07:45": "07:45",
		"Wednesdays 07:45": "Wed 07:45", "Thurs 07:45": "Thu 07:45",
		"Mon,Wed-Fri 23:59": "Mon,Wed-Fri 23:59", "Sun-Tue,Fri 00:00": "Fri,Sun-Tue 00:00",
	} {
		set := evaluate(t, scaled("max = 9\nschedule \"x\" {\nfrom = \""+given+"\"\nto = \"Sat 12:34\"\nmin = 3\n}"),
			spec.Options{})
		if got := set.Services[0].Scale.Schedules[0].From; got != want {
			t.Errorf("%q: %q, want %q", given, got, want)
		}
	}
	for _, bad := range []string{
		"", "Mon", "07:60", "25:00", "24:00", "M 07:00", "Mo-Xy 07:00", "Montag 07:00", "7pm", "Mon 7 a.m.",
		"07:45 Mon", ", 07:00", "Mon-Fri 0745",
	} {
		if _, _, diags := tryEvaluate(t,
			scaled("max = 9\nschedule \"x\" {\nfrom = \""+bad+"\"\nto = \"Sat 12:34\"\nmin = 3\n}"),
			spec.Options{}); !diags.HasErrors() {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// A time zone must have the name of a place, because abbreviations are ambiguous or do not define daylight saving
// time.
func TestScheduleZones(t *testing.T) {
	schedule := func(zone string) string {
		return scaled("max = 9\nschedule \"x\" {\nfrom = \"07:45\"\nto = \"18:00\"\nmin = 3\nzone = \"" + zone + "\"\n}")
	}
	for _, c := range [][2]string{
		{"", "UTC"}, {"Europe/Berlin ", "Europe/Berlin"}, {"America/New_York", "America/New_York"}, {"CET", "CET"},
	} {
		given, want := c[0], c[1]
		if got := evaluate(t, schedule(given), spec.Options{}).Services[0].Scale.Schedules[0].Zone; got != want {
			t.Errorf("%q: %q, want %q", given, got, want)
		}
	}
	for given, want := range map[string]string{
		"EST": "America/New_York", "pst": "America/Los_Angeles", "IST": "Asia/Kolkata", "MEZ": "Europe/Berlin",
		"europe/berlin": `Did you mean "Europe/Berlin"`, "Local": "Nodes can be",
	} {
		_, sources, diags := tryEvaluate(t, schedule(given), spec.Options{})
		if got := text(t, diags, sources.Files()); !diags.HasErrors() || !strings.Contains(got, want) {
			t.Errorf("%q:\n%s", given, got)
		}
	}
}

// Texts are also accepted as values if they are unambiguous.
func TestScaleTexts(t *testing.T) {
	s := scaleOf(t, "max = 9\ntarget \"queue\" {\nquery = \"sum(x)\"\nvalue = 50\nsource = \"prometheus/main\"\n}\n"+
		"in {\nmost = [4, \"50 %\"]\n}")
	if s.Targets[0].Source != "prometheus/main" || len(s.In.Most) != 2 || s.In.Most[1] != "50%" {
		t.Errorf("%+v", s)
	}
}

func TestScaleWarnings(t *testing.T) {
	for body, want := range map[string]string{
		"max = 9\nschedule \"night\" {\nfrom = \"Mon-Fri 22:00\"\nto = \"Mon-Fri 06:00\"\nmax = 2\n}": "lasts from " +
			"Fri 22:00 to Mon 06:00",
	} {
		_, sources, diags := tryEvaluate(t, scaled(body), spec.Options{})
		if got := text(t, diags, sources.Files()); diags.HasErrors() || !strings.Contains(got, want) {
			t.Errorf("%s:\n%s\nwant %q", body, got, want)
		}
	}
	source := strings.Replace(scaled("max = 9\ntarget \"cpu\" {\n value = \"70%\"\n}"), "cpu    = 500\n", "", 1)
	_, sources, diags := tryEvaluate(t, source, spec.Options{})
	if got := text(t, diags, sources.Files()); diags.HasErrors() ||
		!strings.Contains(got, "70% means a percentage of one core") {
		t.Errorf("got %s", got)
	}
	for _, quiet := range []string{
		"schedule \"night\" {\nfrom = \"Mon-Fri 22:00\"\nto = \"Tue-Sat 06:00\"\nmax = 2\n}",
		"schedule \"weekend\" {\nfrom = \"Fri 18:00\"\nto = \"Mon 07:00\"\nmax = 2\n}",
		"schedule \"night\" {\nfrom = \"22:00\"\nto = \"06:00\"\nmax = 2\n}",
	} {
		scaleOf(t, "max = 9\n"+quiet)
	}
}

// With mode = "observe", count is allowed.
func TestCountBesideObserving(t *testing.T) {
	source := strings.Replace(scaled("max = 9\nmode = \"observe\"\ntarget \"cpu\" {\n value = \"70%\"\n}"),
		"service \"web\" {", "service \"web\" {\n  count = 4", 1)
	if d := evaluate(t, source, spec.Options{}).Services[0]; d.Count != 4 || d.KeepCount {
		t.Errorf("the count is %d, kept: %v", d.Count, d.KeepCount)
	}
}

// TestScaleIsNoPartOfTheSpec: a change of the scale block creates no revision.
func TestScaleIsNoPartOfTheSpec(t *testing.T) {
	digest := func(body string) core.Digest {
		set := evaluate(t, scaled(body), spec.Options{})
		d, err := core.DigestJSON(set.Services[0].Spec)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	cpu := "\ntarget \"cpu\" {\n value = \"70%\"\n}"
	if digest("max = 10"+cpu) != digest("max = 40"+cpu) {
		t.Error("the digest of the revision depends on how the service is scaled")
	}
}

func TestDiffScale(t *testing.T) {
	body := `min = 2
max = 10
target "cpu" { value = "70%" }
target "queue" {
  query = "sum(x)"
  value = 50
}
step "burst" {
  measure = "latency"
  above = "1s"
  change = 4
}
schedule "office" {
  from = "Mon-Fri 07:45"
  to   = "Mon-Fri 18:00"
  zone = "Europe/Berlin"
  min  = 4
}
`
	older := scaleOf(t, body)
	newer := scaleOf(t, strings.NewReplacer("max = 10", "max = 40\ntolerance = \"20%\"", `value = "70%"`,
		`value = "50%"`, "min  = 4", "min  = 5").Replace(body+"in {\n window = \"10m\"\n}"))
	if got, want := lines(spec.DiffScale(&older, &newer)), `scale.in.window: 5m → 10m
scale.max: 10 → 40
scale.schedule.office.min: 4 → 5
scale.target.cpu.value: 70% → 50%
scale.tolerance: 10% → 20%
`; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got, want := lines(spec.DiffScale(nil, &older)), `scale.max:  → 10
scale.min:  → 2
scale.schedule.office.from:  → Mon-Fri 07:45
scale.schedule.office.min:  → 4
scale.schedule.office.to:  → Mon-Fri 18:00
scale.schedule.office.zone:  → Europe/Berlin
scale.step.burst.above:  → 1s
scale.step.burst.change:  → 4
scale.step.burst.measure:  → latency
scale.target.cpu.value:  → 70%
scale.target.queue.query:  → "sum(x)"
scale.target.queue.value:  → 50
`; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if d := spec.DiffScale(&older, &older); d != nil {
		t.Errorf("got %v", d)
	}
}

// TestScaleIsCheckedByTheServer: requests of clients are checked like files.
func TestScaleIsCheckedByTheServer(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*core.Declared)
		want   string
	}{
		"min over max": {
			func(d *core.Declared) { d.Scale.Min = 50 }, `service "web", scale, min: min is 50, which is greater than max, 40`,
		},
		"contradiction": {func(d *core.Declared) { d.NoScale = true }, `scale and no_scale exclude each other`},
		"measure": {
			func(d *core.Declared) { d.Scale.Targets[0].Measure = "rps" },
			`target "cpu", measure: No measure named "rps". Did you mean "requests"?`,
		},
		"nothing": {func(d *core.Declared) { d.Scale.Targets = nil }, "needs a target, a step or a schedule"},
		"value":   {func(d *core.Declared) { d.Scale.Targets[0].Value = 0 }, "greater than 0"},
		"twice": {
			func(d *core.Declared) { d.Scale.Targets = append(d.Scale.Targets, d.Scale.Targets[0]) }, `two blocks target "cpu"`,
		},
		"metrics port": {
			func(d *core.Declared) { d.Spec.Metrics = &core.MetricsSpec{Port: "x"} },
			`metrics, port: The service has no port "x"`,
		},
		"too many": {func(d *core.Declared) { d.Scale.Targets = make([]core.ScaleTarget, 100) }, "At most 32 targets"},
	} {
		set := evaluate(t, scaled("max = 40\ntarget \"cpu\" {\n value = \"70%\"\n}"), spec.Options{})
		c.change(&set.Services[0])
		_, err := spec.Admit(set, testDrivers)
		if core.CodeOf(err) != core.CodeInvalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
