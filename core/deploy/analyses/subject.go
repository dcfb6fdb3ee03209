package analyses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/analysis"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// subject is a rollout whose current step has an analysis, at one tick.
type subject struct {
	view       *state.View
	rollout    *core.Rollout
	spec       *core.AnalysisSpec
	before, at time.Time // of the previous tick and of this one
	// baseline has the most measurements of the old revision that were read during the bake. Nodes forget them after
	// measure.Keep, and a bake can be longer.
	baseline *analysis.Side
}

// queryEvery is how often queries are evaluated, and a value must be beyond its limit for as long.
const queryEvery = 15 * time.Second

// measure reads what an analysis considers; false if nothing is due now.
func (c *Controller) measure(ctx context.Context, s *subject) (*analysis.Input, bool) {
	r, step := s.rollout, s.rollout.Current()
	since, pause := r.Measured(), step.Pause.Std()
	begin := since.Add(analysis.WarmUp(pause))
	in := &analysis.Input{
		Spec: s.spec, At: s.at, Before: s.before.Sub(begin), Elapsed: s.at.Sub(begin),
		Last: !step.Manual && !s.at.Before(since.Add(pause).Truncate(measure.Step)),
	}
	queries := len(s.spec.Queries) > 0 && s.at.Truncate(queryEvery).After(s.before)
	if in.Elapsed < measure.Step || !in.Last && !queries && analysis.Look(in.Before, in.Elapsed) == 0 {
		return nil, false
	}
	in.New.Revision, in.Old.Revision = r.To, r.From
	in.Queries = c.ask(ctx, s, begin)
	in.HTTP, in.Latency = s.comparable()
	if in.HTTP {
		c.compare(ctx, s, in, begin)
	}
	return in, true
}

// compare reads the measurements of both revisions. In a canary step both are of the same time. In the bake the old
// revision gets no requests, so its measurements are of an equal time before the switch.
func (c *Controller) compare(ctx context.Context, s *subject, in *analysis.Input, begin time.Time) {
	r := s.rollout
	begin = later(begin, s.at.Add(-measure.Keep))
	load, err := c.Measures.LoadLatencies(ctx, r.Service, begin, s.at)
	if err != nil {
		in.Lacks = "cannot read measurements: " + err.Error()
		return
	}
	in.New, in.Old = analysis.NewSide(&load, r.Service, r.To), analysis.NewSide(&load, r.Service, r.From)
	in.Lacks = s.lacks(&load)
	if r.Phase != core.RolloutBaking {
		return
	}
	in.New = analysis.NewServingSide(&load, r.Service, r.To)
	end := r.SwitchedAt.Truncate(measure.Step)
	length := min(max(s.at.Sub(begin), firstLength), longestLength)
	load, err = c.Measures.LoadLatencies(ctx, r.Service, end.Add(-length), end)
	if err != nil {
		in.Lacks = "cannot read measurements: " + err.Error()
		return
	}
	in.Old = analysis.NewServingSide(&load, r.Service, r.From)
	switch lacks := s.lacks(&load); {
	case s.baseline.Requests > in.Old.Requests:
		in.Old = *s.baseline
	case lacks == "":
		*s.baseline = in.Old
	default:
		in.Lacks = cmp.Or(in.Lacks, lacks)
	}
	if !in.Old.Newest.IsZero() {
		in.Old.Newest = s.at // it gets no requests any more
	}
	if in.Old.Latencies == nil { // they were not counted before the rollout, because the old revision declares no analysis
		in.Latency = false
	}
}

// firstLength and longestLength limit the time before the switch that the bake is compared with.
const (
	firstLength   = time.Minute
	longestLength = measure.Keep / 2
)

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// lacks names the nodes whose measurements are missing. Nodes that are down carry no requests.
func (s *subject) lacks(load *measure.Load) string {
	var missing []string
	for _, node := range slices.Sorted(maps.Keys(load.Missing)) {
		if status, _ := state.NodeStatuses.Get(s.view, node); status.State != core.NodeDown {
			missing = append(missing, node)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return "the measurements of " + strings.Join(missing, ", ") + " are missing"
}

// comparable reports whether both revisions have HTTP routes or links, and whether the data planes of all of them count
// latencies.
func (s *subject) comparable() (http, latency bool) {
	latency = true
	for _, revision := range []int{s.rollout.From, s.rollout.To} {
		rev, exists := state.Revisions.Get(s.view, core.RevisionID(s.rollout.Service, revision))
		http = false
		routes := rev.Spec.Routes
		link := planning.LinkOf(s.view, rev.Service)
		if link != nil {
			routes = slices.Concat(routes, rollout.LinkRoutes(rev.Service, &rev.Spec, link))
		}
		for i := range routes {
			route := &routes[i]
			isCounted := route.Protocol == core.ProtocolHTTP && support.WhyUncounted(s.view, route) == ""
			if exists && isCounted {
				http = true
				latency = latency && s.countsLatencies(route.Driver)
			}
		}
		if !http {
			return false, false
		}
	}
	return http, latency
}

// countsLatencies reports whether a traffic driver counts latencies on every node that has it.
func (s *subject) countsLatencies(driver string) bool {
	found := false
	for _, d := range state.Drivers.All(s.view) {
		if d.Kind == core.DriverTraffic && d.Name == driver {
			found = true
			if !slices.Contains(d.Capabilities, string(sdk.CapLatencies)) {
				return false
			}
		}
	}
	return found
}

// ask evaluates the queries. A value counts as beyond its limit if it was for the whole of queryEvery.
func (c *Controller) ask(ctx context.Context, s *subject, begin time.Time) []analysis.Result {
	results := make([]analysis.Result, len(s.spec.Queries))
	names := strings.NewReplacer("$revision", strconv.Itoa(s.rollout.To), "$previous", strconv.Itoa(s.rollout.From))
	for i := range s.spec.Queries {
		q, result := &s.spec.Queries[i], &results[i]
		measured := core.Measured{Measure: core.MeasureQuery, Query: names.Replace(q.Query), Source: q.Source}
		result.Exceeds = true
		for ago := time.Duration(0); ago < queryEvery && result.Err == nil; ago += measure.Step {
			value, err := c.Queries.Number(ctx, measured, s.at.Add(-ago))
			var partial *measure.PartialError
			if err != nil && !errors.As(err, &partial) {
				if ago == 0 {
					result.Err = err
				}
				result.Exceeds = false
				break
			}
			if ago == 0 {
				result.Value = value
			}
			if partial != nil {
				result.Lacks = partial.Reason
			}
			if !analysis.Exceeds(q, value) || s.at.Add(-ago).Before(begin) {
				result.Exceeds = false
				break
			}
		}
		if result.Err != nil && ctx.Err() != nil {
			result.Err = fmt.Errorf("no answer within %s", patience)
		}
	}
	return results
}
