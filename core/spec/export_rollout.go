package spec

import (
	"strings"

	"github.com/instarhq/instar/core"
)

func (x *exporter) rollout(patch *core.PatchSpec, ignoresErrors bool) {
	r := &x.spec.Rollout
	x.text("strategy", string(r.Strategy), string(defaultStrategy(x.spec)))
	x.duration("bake", r.Bake, defaultBake)
	if r.Strategy != core.StrategyRolling && r.Strategy != core.StrategyRecreate {
		x.duration("keep_previous", r.KeepPrevious, defaultKeep)
	}
	x.duration("progress_deadline", r.ProgressDeadline, defaultProgress)
	if r.MaxErrorRate != 0 || ignoresErrors {
		x.set("max_error_rate", hclFloat(r.MaxErrorRate))
	}
	surge, unavailable := defaultBounds(x.spec)
	x.text("max_surge", string(r.MaxSurge), string(surge))
	x.text("max_unavailable", string(r.MaxUnavailable), string(unavailable))
	if r.Hold != core.DefaultHold.Timeout {
		x.duration("hold", r.Hold, 0)
	}
	x.duration("start_deadline", r.StartDeadline, 0)
	x.duration("sticky", r.Sticky, 0)
	if patch != nil {
		x.duration("max_age", patch.MaxAge, 0)
	}
	for i := range r.Smoke {
		x.block("smoke", "", func() { x.smoke(&r.Smoke[i]) })
	}
	for _, step := range r.Canary {
		x.block("step", "", func() {
			x.number("weight", step.Weight, -1)
			if step.Manual {
				x.text("pause", manualPause, "")
			} else {
				x.duration("pause", step.Pause, -1)
			}
			x.analysis(step.Analysis)
			x.approval(step.Approval)
		})
	}
	x.analysis(r.Analysis)
	x.approval(r.Approval)
}

func (x *exporter) smoke(c *core.SmokeCheck) {
	block, _, _ := strings.Cut(c.Route, "+")
	x.text("route", block, "")
	x.text("method", c.Method, defaultMethod)
	x.text("path", c.Path, "")
	x.numbers("status", c.Status)
	x.text("contains", c.Contains, "")
	x.duration("timeout", c.Timeout, defaultSmokeTimeout)
}

func (x *exporter) analysis(a *core.AnalysisSpec) {
	if a == nil {
		return
	}
	usual := defaultAnalysis()
	x.block("analysis", "", func() {
		x.share("errors", a.Errors, usual.Errors)
		x.share("latency", a.Latency, usual.Latency)
		x.share("cpu", a.CPU, usual.CPU)
		x.number("requests", a.Requests, usual.Requests)
		x.text("without_data", string(a.WithoutData), string(usual.WithoutData))
		for _, q := range a.Queries {
			x.block("query", q.Name, func() {
				x.text("query", q.Query, "")
				x.text("source", q.Source, "")
				x.level("above", core.MeasureQuery, q.Above)
				x.level("below", core.MeasureQuery, q.Below)
			})
		}
	})
}

func (x *exporter) approval(a *core.ApprovalSpec) {
	if a == nil {
		return
	}
	x.block("approval", "", func() {
		x.number("by", a.By, 1)
		x.duration("within", a.Within, defaultApprovalTime)
		x.flag("not_author", a.NotAuthor)
		x.texts("from", a.From)
	})
}

// share writes a percentage, or a fraction if the percentage would be read as a slightly different number.
func (x *exporter) share(name string, value, usual float64) {
	switch read, _ := parseShare(name, shareText(value)); {
	case value == usual:
	case value < 0:
		x.text(name, notCompared, "")
	case read == value || value >= 1:
		x.text(name, shareText(value), "")
	default:
		x.set(name, hclFloat(value))
	}
}
