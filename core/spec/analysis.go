package spec

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var (
	analysisSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "errors"}, {Name: "latency"}, {Name: "cpu"}, {Name: "requests"}, {Name: "without_data"},
		},
		Blocks: []hcl.BlockHeaderSchema{{Type: "query", LabelNames: []string{"name"}}},
	}
	analysisQuerySchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "query", Required: true}, {Name: "source"}, {Name: "above"}, {Name: "below"},
		},
	}
)

const (
	notCompared        = "off" // the value of a limit
	maxAnalysisQueries = 8
	maxWaitedRequests  = 1_000_000
)

// defaultAnalysis is what an empty analysis block means.
func defaultAnalysis() *core.AnalysisSpec {
	return &core.AnalysisSpec{Errors: 0.005, Latency: 0.2, CPU: 0.3, Requests: 100, WithoutData: core.WithoutDataWaits}
}

// analysis reads an analysis block.
func (f *fields) analysis(block *hcl.Block, path []string) *core.AnalysisSpec {
	a, d := f.read(block, analysisSchema, path...), defaultAnalysis()
	d.Errors, d.Latency, d.CPU = a.increase("errors", d.Errors), a.increase("latency", d.Latency), a.increase("cpu", d.CPU)
	d.Requests = a.positive("requests", d.Requests)
	d.WithoutData = core.WithoutData(a.text("without_data", string(d.WithoutData)))
	a.each("query", func(name string, block *hcl.Block) {
		q := f.read(block, analysisQuerySchema, below(path, "query", name)...)
		query := core.AnalysisQuery{Name: name, Query: strings.TrimSpace(q.text("query", "")), Source: q.text("source", "")}
		for attribute, limit := range map[string]**float64{"above": &query.Above, "below": &query.Below} {
			if q.given(attribute) {
				level := q.level(attribute, core.MeasureQuery)
				*limit = &level
			}
		}
		d.Queries = append(d.Queries, query)
	})
	return d
}

// increase reads by how much a measure may be greater; "off": it is not compared.
func (f *fields) increase(name string, fallback float64) float64 {
	if v, _, ok := f.value(name, cty.String); ok && v.AsString() == notCompared {
		return -1
	}
	return f.fraction(name, fallback)
}

// normaliseAnalysis fills in defaults and sorts the queries.
func normaliseAnalysis(a *core.AnalysisSpec) *core.AnalysisSpec {
	if a == nil {
		return nil
	}
	n := *a
	if n.Errors == 0 && n.Latency == 0 && n.CPU == 0 && n.Requests == 0 && n.WithoutData == "" {
		n = *defaultAnalysis()
	}
	n.Requests, n.WithoutData = cmp.Or(n.Requests, defaultAnalysis().Requests), cmp.Or(n.WithoutData,
		core.WithoutDataWaits)
	n.Queries = sorted(a.Queries, func(a, b core.AnalysisQuery) int { return strings.Compare(a.Name, b.Name) })
	return &n
}

// analysis checks an analysis block.
func (s *serviceChecker) analysis(a *core.AnalysisSpec, path ...string) {
	if a == nil {
		return
	}
	wrong := func(summary, detail string, at ...string) { s.fault(summary, detail, below(path, at...)...) }
	compared := false
	for _, limit := range []struct {
		name  string
		value float64
	}{{"errors", a.Errors}, {"latency", a.Latency}, {"cpu", a.CPU}} {
		compared = compared || limit.value >= 0
		if !(limit.value >= 0 && limit.value <= 100 || limit.value == -1) {
			wrong("Out of range",
				fmt.Sprintf(`%s is by how much the new revision may be worse than the old one. It must be between `+
					`"0%%" and "10000%%", or %q.`, limit.name, notCompared), limit.name)
		}
	}
	if a.Requests < 1 || a.Requests > maxWaitedRequests {
		wrong("Out of range",
			fmt.Sprintf("requests is how many the new revision must have answered before a step can end. It must be "+
				"between 1 and %d, not %d.", maxWaitedRequests, a.Requests), "requests")
	}
	switch a.WithoutData {
	case core.WithoutDataWaits, core.WithoutDataPauses, core.WithoutDataRollsBack:
	default:
		wrong("Unknown value", fmt.Sprintf("without_data must be %q, %q or %q, not %q.",
			core.WithoutDataWaits, core.WithoutDataPauses, core.WithoutDataRollsBack, a.WithoutData), "without_data")
	}
	isHTTP := len(s.spec.Routes) == 0 && s.spec.SpeaksHTTP(s.spec.LinkPort()) // then calls are HTTP requests
	for i := range s.spec.Routes {
		isHTTP = isHTTP || s.spec.Routes[i].Protocol == core.ProtocolHTTP
	}
	if len(a.Queries) == 0 && (!compared || !isHTTP) {
		wrong("Nothing to compare",
			"An analysis compares the HTTP requests of two revisions, or looks at a query. This service has no http "+
				"route, or all measures are off. Add a query, or remove the block.")
	}
	if len(a.Queries) > maxAnalysisQueries {
		wrong("Too many", fmt.Sprintf("An analysis has at most %d queries.", maxAnalysisQueries))
	}
	seen := map[string]bool{}
	for i := range a.Queries {
		q := &a.Queries[i]
		if !ruleRE.MatchString(q.Name) || seen[q.Name] {
			wrong("Invalid name",
				fmt.Sprintf("query %q: use a unique name of 1 to 63 letters, digits, - and _.", q.Name), "query", q.Name)
		}
		seen[q.Name] = true
		if q.Query == "" || len(q.Query) > maxQuery {
			wrong("Invalid query", fmt.Sprintf("A query has 1 to %d bytes, and returns one number.", maxQuery), "query",
				q.Name, "query")
		}
		if (q.Above == nil) == (q.Below == nil) {
			wrong("One threshold", "A query needs either above or below: the result with which the new revision fails.",
				"query", q.Name)
		}
	}
}

// analysis lists the attributes of an analysis block.
func (f *flattener) analysis(a *core.AnalysisSpec, at string) {
	if a == nil {
		return
	}
	for _, limit := range []struct {
		name  string
		value float64
	}{{"errors", a.Errors}, {"latency", a.Latency}, {"cpu", a.CPU}} {
		text := shareText(limit.value)
		if limit.value < 0 {
			text = notCompared
		}
		f.add(at+"."+limit.name, text)
	}
	f.number(at+".requests", int64(a.Requests))
	f.word(at+".without_data", string(a.WithoutData))
	for i := range a.Queries {
		q := &a.Queries[i]
		path := at + ".query" + step(q.Name)
		f.word(path+".query", quoted(q.Query))
		f.word(path+".source", q.Source)
		if q.Above != nil {
			f.add(path+".above", numberOf(*q.Above))
		}
		if q.Below != nil {
			f.add(path+".below", numberOf(*q.Below))
		}
	}
}
