package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// ruleRE matches valid names of targets, steps and schedules.
var ruleRE = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)

// normalScale sets defaults and sorts lists. An empty pace gets all defaults. In any other pace, a window of 0 is a
// value.
func normalScale(declared *core.ScaleSpec) *core.ScaleSpec {
	if declared == nil {
		return nil
	}
	s := *declared
	s.Mode = cmp.Or(s.Mode, core.ScaleActs)
	s.Tolerance = cmp.Or(s.Tolerance, defaultTolerance)
	s.Targets = sorted(s.Targets, func(a, b core.ScaleTarget) int { return strings.Compare(a.Name, b.Name) })
	s.Steps = sorted(s.Steps, func(a, b core.ScaleStep) int { return strings.Compare(a.Name, b.Name) })
	for i := range s.Steps {
		s.Steps[i].Change = normalBound(s.Steps[i].Change, "1")
	}
	s.Schedules = sorted(s.Schedules, func(a, b core.ScaleSchedule) int { return strings.Compare(a.Name, b.Name) })
	for i := range s.Schedules {
		t := &s.Schedules[i]
		t.From, t.To, t.Zone = normalMoment(t.From), normalMoment(t.To), cmp.Or(strings.TrimSpace(t.Zone), defaultZone)
	}
	s.Out, s.In = normalPace(s.Out, defaultOut()), normalPace(s.In, defaultIn())
	if s.Hold != nil {
		s.Hold = &core.Hold{
			Requests: cmp.Or(s.Hold.Requests, core.DefaultHold.Requests),
			Timeout:  cmp.Or(s.Hold.Timeout, core.DefaultHold.Timeout),
		}
	}
	return &s
}

func normalPace(p, fallback core.ScalePace) core.ScalePace {
	if p.Window == 0 && p.Every == 0 && len(p.Most) == 0 {
		return fallback
	}
	p.Every = defaulted(p.Every, fallback.Every.Std())
	if len(p.Most) == 0 {
		p.Most = fallback.Most
	}
	most := make([]core.Bound, len(p.Most))
	for i, b := range p.Most {
		most[i] = normalBound(b, "")
	}
	slices.SortFunc(most, func(a, b core.Bound) int {
		return cmp.Or(cmp.Compare(len(a)-len(strings.TrimSuffix(string(a), "%")),
			len(b)-len(strings.TrimSuffix(string(b), "%"))), cmp.Compare(a, b))
	})
	p.Most = slices.Compact(most)
	return p
}

// DiffScale lists the differences between two scale blocks, like Diff: "scale.max". nil means that there is no scale
// block; then only values that are not defaults are listed.
func DiffScale(older, newer *core.ScaleSpec) []core.Diff {
	before, after := flattenScale(older), flattenScale(newer)
	if older == nil || newer == nil {
		usual := flattenScale(normalScale(&core.ScaleSpec{Min: -1, Max: -1}))
		plain := func(l leaf) bool { return slices.Contains(usual, l) }
		before, after = slices.DeleteFunc(before, plain), slices.DeleteFunc(after, plain)
	}
	return diffLeaves(before, after, nil)
}

func flattenScale(s *core.ScaleSpec) []leaf {
	if s == nil {
		return nil
	}
	f := &flattener{section: sectionScale}
	f.add("scale.min", fmt.Sprint(s.Min))
	f.add("scale.max", fmt.Sprint(s.Max))
	f.add("scale.mode", string(s.Mode))
	f.add("scale.tolerance", shareText(s.Tolerance))
	f.duration("scale.warm_up", s.WarmUp)
	for i := range s.Targets {
		t := &s.Targets[i]
		at := "scale.target" + step(t.Name)
		f.measured(at, t.Name, &t.Measured)
		f.add(at+".value", levelText(t.Measure, t.Value))
	}
	for i := range s.Steps {
		t := &s.Steps[i]
		at := "scale.step" + step(t.Name)
		f.measured(at, t.Name, &t.Measured)
		if t.Above != nil {
			f.add(at+".above", levelText(t.Measure, *t.Above))
		}
		if t.Below != nil {
			f.add(at+".below", levelText(t.Measure, *t.Below))
		}
		f.word(at+".change", string(t.Change))
	}
	for i := range s.Schedules {
		t := &s.Schedules[i]
		at := "scale.schedule" + step(t.Name)
		f.add(at+".from", t.From)
		f.add(at+".to", t.To)
		f.add(at+".zone", t.Zone)
		if t.Min != nil {
			f.add(at+".min", fmt.Sprint(*t.Min))
		}
		if t.Max != nil {
			f.add(at+".max", fmt.Sprint(*t.Max))
		}
	}
	f.pace("scale.out", &s.Out)
	f.pace("scale.in", &s.In)
	if h := s.Hold; h != nil {
		f.add("scale.hold.requests", fmt.Sprint(h.Requests))
		f.duration("scale.hold.timeout", h.Timeout)
	}
	return f.leaves
}

// measured lists the attributes that do not follow from the name.
func (f *flattener) measured(at, name string, m *core.Measured) {
	if string(m.Measure) != name && m.Query == "" {
		f.add(at+".measure", string(m.Measure))
	}
	f.word(at+".query", quoted(m.Query))
	f.word(at+".source", m.Source)
	if m.Average {
		f.add(at+".average", "true")
	}
}

func (f *flattener) pace(at string, p *core.ScalePace) {
	words := make([]string, len(p.Most))
	for i, b := range p.Most {
		words[i] = string(b)
	}
	f.add(at+".window", durationText(p.Window.Std()))
	f.word(at+".most", strings.Join(words, " "))
	f.duration(at+".every", p.Every)
}
