package query

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/sdk"
)

const (
	// present is the maximum age of a current sample. By default a Prometheus server scrapes its targets every minute.
	present = 2 * time.Minute
	// numberTime is the time in which targets must return a number.
	numberTime = 2 * time.Second
)

var errNoData = errors.New("no data (if that means 0, add to the query: or vector(0))")

// Number returns the single value of a query at a time, or an error that describes the result. The largest value of all
// targets counts, because a target without the data returns 0 for "sum(x) or vector(0)". With the error
// measure.PartialError the true value may be larger, because a target that could have the data does not answer.
func (a *Asker) Number(ctx context.Context, measured core.Measured, at time.Time) (float64, error) {
	places, away, err := a.places(ctx, measured.Source)
	if err != nil {
		return 0, err
	}
	names := map[string]bool{}
	for _, p := range places {
		names[p.String()] = true
	}
	ctx, cancel := context.WithTimeout(ctx, numberTime)
	defer cancel()
	all := a.ask(ctx, places, len(names), sdk.Query{Text: measured.Query, At: at, Window: present, Step: present})
	number, lacks := math.Inf(-1), []string{}
	for _, name := range slices.Sorted(maps.Keys(away)) {
		lacks = append(lacks, fmt.Sprintf("%s is not healthy: %s", name, away[name]))
	}
	var failure error
	for _, name := range slices.Sorted(maps.Keys(names)) {
		n, err := numberOf(ctx, slices.DeleteFunc(slices.Clone(all), func(r reply) bool { return r.String() != name }))
		if partial := (*measure.PartialError)(nil); err == nil || errors.As(err, &partial) {
			number = max(number, n)
		} else if failure == nil || errors.Is(failure, errNoData) {
			failure = err
		}
		if err != nil && !errors.Is(err, errNoData) {
			lacks = append(lacks, name+": "+err.Error())
		}
	}
	reason := strings.Join(lacks, ", ")
	switch {
	case !math.IsInf(number, -1) && reason == "":
		return number, nil
	case !math.IsInf(number, -1):
		return number, &measure.PartialError{Reason: reason}
	case len(names)+len(away) > 1 && reason != "":
		return 0, errors.New(reason)
	}
	return 0, failure
}

// numberOf returns the largest value among the nodes of one target: a database that was down for a while returns an old
// one. Without a value, the best answer has the reason.
func numberOf(ctx context.Context, all []reply) (float64, error) {
	number := math.Inf(-1)
	for i := range all {
		if n, err := all[i].number(); err == nil {
			number = max(number, n)
		}
	}
	if !math.IsInf(number, -1) {
		return number, nil
	}
	best, err := choose(ctx, all)
	if err != nil {
		return 0, err
	}
	return best.number()
}

func (r *reply) number() (float64, error) {
	switch {
	case r.err != nil:
		return 0, r.err
	case r.result.Status == sdk.ResultNoData:
		return 0, errNoData
	case r.result.Status == sdk.ResultStale:
		return 0, fmt.Errorf("the newest data in %s is over %s old", r, present)
	case len(r.result.Series) != 1:
		return 0, fmt.Errorf("the query gives %d series and not one number: put sum(…) around it", len(r.result.Series))
	}
	samples := r.result.Series[0].Samples
	value := samples[len(samples)-1].Value
	switch {
	case math.IsInf(value, -1):
		return 0, errors.New("the value is -Inf, as of -1/0")
	case math.IsNaN(value):
		return 0, errors.New("the value is not a number, as of 0/0")
	case r.result.Status == sdk.ResultPartial:
		return value, &measure.PartialError{Reason: "only a part of the data is there"}
	}
	return value, nil
}
