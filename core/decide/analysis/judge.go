package analysis

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	// falseAlarms is the probability that a step of a revision that is as good as the old one fails, for all measures
	// together.
	falseAlarms = 0.01
	measures    = 4
	// leastLatency and leastCPU are differences that never matter: so much longer a request may always take, and so many
	// cores more an instance may always use.
	leastLatency = 10 * time.Millisecond
	leastCPU     = 0.01
	// fresh is how old the newest measurement may be.
	fresh = 30 * time.Second
	// firstLook is when the first look is. The time to the next one doubles, up to lookEvery.
	firstLook = 15 * time.Second
	lookEvery = time.Minute
	// longestWarmUp is the longest time that does not count.
	longestWarmUp = time.Minute
)

// WarmUp returns how long the measurements of a new step do not count: a tenth of the step.
func WarmUp(pause time.Duration) time.Duration { return min(pause/10, longestWarmUp) }

// Look returns the number of the look that is due, from 1, or 0. Measurements count for the time now, and the last call
// was for the time before.
func Look(before, now time.Duration) int {
	if k := countLooks(now); k > countLooks(before) {
		return k
	}
	return 0
}

// countLooks returns how many looks there are until measurements have counted for a time.
func countLooks(elapsed time.Duration) int {
	k := 0
	for at := firstLook; at < lookEvery && at <= elapsed; at *= 2 {
		k++
	}
	return k + max(int(elapsed/lookEvery), 0)
}

// Input is what an analysis considers.
type Input struct {
	Spec     *core.AnalysisSpec
	New, Old Side
	// Before and Elapsed are how long measurements counted at the last call and now.
	Before, Elapsed time.Duration
	// Last: the step should end now. Else only a failure is a verdict.
	Last bool
	At   time.Time // of the newest measurements that there can be
	// HTTP: requests are compared. Latency: the data plane counts latencies.
	HTTP, Latency bool
	// Lacks says which measurements are missing: "n2 did not answer"; empty: none.
	Lacks string
	// Queries are the results of the declared queries, in the same order.
	Queries []Result

	look int // from 1; 0: this is none, and no comparison can fail
}

// Result is the result of a query: the newest value, and whether all of the last three values were over the limit.
type Result struct {
	Value   float64
	Exceeds bool
	Err     error
	// Lacks says which data the value does not include; empty: none. The true value may be greater, so it can only fail
	// by being above.
	Lacks string
}

// Judge returns the verdict. Its Outcome is empty if the step goes on.
func Judge(in *Input) core.Verdict {
	v := core.Verdict{At: in.At}
	lacks := in.missing()
	in.look = Look(in.Before, in.Elapsed)
	if in.Last && lacks == "" {
		in.look = countLooks(in.Elapsed-1) + 1
	}
	if in.HTTP {
		v.Comparisons = append(v.Comparisons, in.errors(), in.latency("p50", 0.5), in.latency("p99", 0.99), in.cpu())
		v.Comparisons = slices.DeleteFunc(v.Comparisons, func(c core.Comparison) bool { return c.Name == "" })
	}
	for i := range in.Queries {
		v.Comparisons = append(v.Comparisons, in.query(i))
	}
	text := func(outcome core.Outcome) string {
		var all []string
		for i := range v.Comparisons {
			if c := &v.Comparisons[i]; c.Outcome == outcome {
				all = append(all, c.Text)
			}
		}
		return strings.Join(all, "; ")
	}
	v.Text = text(core.OutcomeFail)
	if v.Text != "" {
		v.Outcome = core.OutcomeFail
		return v
	}
	if !in.Last {
		return v
	}
	v.Text = text(core.OutcomeError)
	if v.Text != "" {
		v.Outcome = core.OutcomeError
		return v
	}
	v.Text = lacks
	if v.Text == "" {
		v.Text = text(core.OutcomeInconclusive)
	}
	if v.Text != "" {
		v.Outcome = core.OutcomeInconclusive
		return v
	}
	v.Outcome, v.Text = core.OutcomePass, text(core.OutcomePass)
	return v
}

// missing says why the measurements are not enough to end the step. The text has no numbers that change all the time.
func (in *Input) missing() string {
	if !in.HTTP && len(in.Queries) == 0 {
		return fmt.Sprintf("revisions %d and %d do not both get HTTP requests, so nothing can be compared",
			in.Old.Revision, in.New.Revision)
	}
	if !in.HTTP {
		return ""
	}
	switch least := float64(in.Spec.Requests); {
	case in.Lacks != "":
		return in.Lacks
	case in.New.Newest.IsZero():
		return fmt.Sprintf("no measurements of requests to revision %d", in.New.Revision)
	case in.Old.Newest.IsZero():
		return fmt.Sprintf("no measurements of requests to revision %d", in.Old.Revision)
	case in.At.Sub(in.New.Newest) > fresh || in.At.Sub(in.Old.Newest) > fresh:
		return "the newest requests to both revisions are over " + core.Duration(fresh).String() + " old"
	case in.New.Requests < least:
		return fmt.Sprintf("revision %d has answered fewer than %s requests", in.New.Revision, count(least))
	case in.Old.Requests < least:
		return fmt.Sprintf("revision %d has answered fewer than %s requests in the same time", in.Old.Revision, count(least))
	}
	return ""
}

// level is the probability of a false alarm for one measure at this look.
func (in *Input) level() float64 {
	if in.look == 0 {
		return 0
	}
	return falseAlarms / measures / float64(in.look*(in.look+1))
}

// compare makes a comparison. describe formats a value.
func (in *Input) compare(
	name, what, allowed string, newValue, oldValue, limit, probability float64, describe func(float64) string,
) core.Comparison {
	c := core.Comparison{
		Name: name, New: &newValue, Old: &oldValue, Limit: &limit, Outcome: core.OutcomePass,
		NewRequests: int64(math.Round(in.New.Requests)), OldRequests: int64(math.Round(in.Old.Requests)),
	}
	if newValue > limit && probability < in.level() {
		c.Outcome = core.OutcomeFail
	}
	c.Text = fmt.Sprintf("%s of revision %d is %s, of revision %d %s (limit %s), %s and %s requests",
		what, in.New.Revision, describe(newValue),
		in.Old.Revision, describe(oldValue), allowed, count(in.New.Requests), count(in.Old.Requests))
	return c
}

func (in *Input) errors() core.Comparison {
	if in.Spec.Errors < 0 {
		return core.Comparison{}
	}
	share := func(s *Side) float64 { return s.Errors / max(s.Requests, 1) }
	chance := fisher(in.New.Errors, in.New.Requests, in.Old.Errors, in.Old.Requests)
	return in.compare("errors", "the error rate", "+"+percent(in.Spec.Errors)+" of the requests", share(&in.New),
		share(&in.Old), share(&in.Old)+in.Spec.Errors, chance, percent)
}

func (in *Input) latency(name string, quantile float64) core.Comparison {
	if in.Spec.Latency < 0 || !in.Latency {
		return core.Comparison{}
	}
	if in.New.Latencies == nil || in.Old.Latencies == nil {
		return core.Comparison{Name: name, Outcome: core.OutcomeInconclusive, Text: "the latencies of a revision are missing"}
	}
	before := in.Old.Latencies.Quantile(quantile)
	limit := max(time.Duration(float64(before)*(1+in.Spec.Latency)), before+leastLatency)
	total := in.Old.Latencies.Total()
	chance := fisher(in.New.Latencies.Over(limit), in.New.Latencies.Total(), (1-quantile)*total, total)
	return in.compare(name, name, "+"+percent(in.Spec.Latency), in.New.Latencies.Quantile(quantile).Seconds(),
		before.Seconds(), limit.Seconds(), chance, seconds)
}

func (in *Input) cpu() core.Comparison {
	if in.Spec.CPU < 0 {
		return core.Comparison{}
	}
	if len(in.New.CPU) == 0 || len(in.Old.CPU) == 0 {
		return core.Comparison{Name: "cpu", Outcome: core.OutcomeInconclusive, Text: "the CPU time of a revision is missing"}
	}
	// An instance uses CPU time without requests, too, and it is unknown how much. So a new instance that has fewer
	// requests than an old one may use as much in total.
	newRate, oldRate := in.New.Rate/in.New.Instances, in.Old.Rate/in.Old.Instances
	fewer := max(oldRate/newRate, 1)
	limitOf := func(old float64) float64 { return old*fewer + max(old*fewer*in.Spec.CPU, leastCPU/newRate) }
	raised := make([]float64, len(in.Old.CPU))
	for i, value := range in.Old.CPU {
		raised[i] = limitOf(value)
	}
	before, allowed := median(in.Old.CPU), "+"+percent(in.Spec.CPU)
	if fewer >= 1.5 {
		allowed = seconds(limitOf(before)) + ", because its instances have fewer requests"
	}
	return in.compare("cpu", "the CPU time for a request", allowed, median(in.New.CPU), before, limitOf(before),
		mannWhitney(in.New.CPU, raised), seconds)
}

func (in *Input) query(i int) core.Comparison {
	q, r := &in.Spec.Queries[i], &in.Queries[i]
	c := core.Comparison{Name: q.Name, Outcome: core.OutcomePass}
	if r.Err != nil {
		c.Outcome, c.Text = core.OutcomeError, fmt.Sprintf("query %q: %s", q.Name, clip(r.Err.Error()))
		return c
	}
	c.Limit = q.Above
	if !math.IsInf(r.Value, 0) { // x/0 is a result, but JSON cannot store it
		c.New = &r.Value
	}
	side := "above"
	if q.Below != nil {
		c.Limit, side = q.Below, "below"
	}
	c.Text = fmt.Sprintf("query %q gives %s (it must not be %s %s)", q.Name, number(r.Value), side, number(*c.Limit))
	switch {
	case r.Exceeds && (r.Lacks == "" || q.Below == nil):
		c.Outcome = core.OutcomeFail
	case r.Lacks != "":
		c.Outcome, c.Text = core.OutcomeInconclusive, fmt.Sprintf("query %q has only a part of its data: %s",
			q.Name, clip(r.Lacks))
	case Exceeds(q, r.Value):
		c.Outcome = core.OutcomeInconclusive // it may be one value only
	}
	return c
}

// Exceeds reports whether a value is beyond the limit of a query.
func Exceeds(q *core.AnalysisQuery, value float64) bool {
	return q.Above != nil && value > *q.Above || q.Below != nil && value < *q.Below
}

// count formats a number of requests: "1,204".
func count(n float64) string {
	digits := strconv.FormatInt(int64(math.Round(n)), 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func number(n float64) string { return strconv.FormatFloat(n, 'g', 4, 64) }

// percent formats a share: "2.1 %".
func percent(share float64) string {
	return strconv.FormatFloat(math.Round(share*1e4)/100, 'f', -1, 64) + " %"
}

// seconds formats a time with three digits: "412 ms".
func seconds(s float64) string {
	unit, scaled := "s", s
	switch {
	case s < 1e-3:
		unit, scaled = "µs", s*1e6
	case s < 1:
		unit, scaled = "ms", s*1e3
	}
	digits := max(0, 2-int(math.Floor(math.Log10(max(scaled, 1)))))
	rounded := math.Round(scaled*math.Pow10(digits)) / math.Pow10(digits)
	return strconv.FormatFloat(rounded, 'f', -1, 64) + " " + unit
}

// maxError bounds the text of an error in a verdict, which is stored.
const maxError = 300

func clip(text string) string {
	if len(text) <= maxError {
		return text
	}
	return strings.ToValidUTF8(text[:maxError], "") + "…"
}
