package query

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	// patience is the time that the other targets have after the first complete answer.
	patience = time.Second
	// limit is the timeout of a query.
	limit = 30 * time.Second
)

// Drivers provides the drivers of a node; driverhost.Host implements it.
type Drivers interface {
	Metrics(driver, target string) (sdk.Metrics, error)
}

// Config configures an Asker.
type Config struct {
	Node    string
	State   *state.State
	Drivers Drivers
	Mesh    *mesh.Mesh // nil: no other nodes
	Logger  hclog.Logger
}

// Asker sends queries to metrics targets.
type Asker struct{ cfg Config }

// New returns an Asker. From then on it also answers queries of other nodes.
func New(cfg Config) *Asker {
	a := &Asker{cfg}
	if cfg.Mesh != nil {
		cfg.Mesh.HandleFunc("POST "+path, a.serve)
	}
	return a
}

// place is a target on a node.
type place struct{ node, driver, target string }

func (p place) String() string { return p.driver + "/" + p.target }

// reply is the result of a query to one target.
type reply struct {
	place
	result sdk.Result
	err    error
}

// Query returns the best answer of the matching targets. Gaps are filled from the databases of other nodes for the same
// target.
func (a *Asker) Query(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) {
	places, _, err := a.places(ctx, q.Target)
	if err != nil {
		return core.MetricsAnswer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := a.ask(ctx, places, 1, sdk.Query{Text: q.Text, At: q.At, Window: q.Window, Step: q.Step})
	best, err := choose(ctx, all)
	if err != nil {
		return core.MetricsAnswer{}, err
	}
	best.result.Series = joined(&best, all)
	answer := core.MetricsAnswer{
		Status: core.MetricsStatus(strings.ToLower(string(best.result.Status))), Node: best.node, Target: best.String(),
		From: q.At.Add(-q.Window).UTC(), To: q.At.UTC(), Series: make([]core.MetricsSeries, len(best.result.Series)),
	}
	for n, s := range best.result.Series {
		out := core.MetricsSeries{Labels: map[string]string{}, Samples: make([]core.MetricsSample, len(s.Samples))}
		maps.Copy(out.Labels, s.Labels)
		for i := range s.Samples {
			out.Samples[i].At = s.Samples[i].At.UTC()
			if value := s.Samples[i].Value; !math.IsNaN(value) && !math.IsInf(value, 0) {
				out.Samples[i].Value = &value
			}
		}
		answer.Series[n] = out
	}
	return answer, nil
}

// ask sends the query to all places at the same time. After enough complete answers of different targets, it waits only
// for patience.
func (a *Asker) ask(ctx context.Context, places []place, targets int, q sdk.Query) []reply {
	replies := make(chan reply, len(places))
	for _, p := range places {
		go func() {
			r := reply{place: p}
			r.result, r.err = a.askOne(ctx, p, q)
			replies <- r
		}()
	}
	var all []reply
	var enough <-chan time.Time
	full := map[string]bool{}
	for len(all) < len(places) {
		select {
		case r := <-replies:
			all = append(all, r)
			if r.err == nil && r.result.Status == sdk.ResultOK {
				full[r.String()] = true
			}
			if enough == nil && len(full) == targets {
				enough = time.After(patience)
			}
		case <-enough:
			return all
		case <-ctx.Done():
			return all
		}
	}
	return all
}

// choose returns the best answer, or the most useful error.
func choose(ctx context.Context, all []reply) (reply, error) {
	if len(all) == 0 {
		return reply{}, core.Errorf(core.CodeTimeout, "no metrics target answers in time: %w", ctx.Err())
	}
	best := slices.MinFunc(all, func(a, b reply) int {
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(samples(&b.result), samples(&a.result)),
			cmp.Compare(a.node+" "+a.String(), b.node+" "+b.String()))
	})
	if best.err == nil {
		return best, nil
	}
	return best, driverhost.Error(best.err)
}

// rank orders replies: complete answers are first. An invalid query is a more useful error than an unreachable target.
func rank(r *reply) int {
	switch {
	case r.err == nil:
		return slices.Index([]sdk.ResultStatus{sdk.ResultOK, sdk.ResultPartial, sdk.ResultStale, sdk.ResultNoData},
			r.result.Status)
	case sdk.CodeOf(r.err) == sdk.CodeInvalidConfig:
		return 10
	}
	return 11
}

func samples(r *sdk.Result) (n int) {
	for i := range r.Series {
		n += len(r.Series[i].Samples)
	}
	return n
}

// places returns the healthy targets with a matching name, or all matching ones if none is healthy. away has the
// reasons for the unhealthy targets of other names.
func (a *Asker) places(ctx context.Context, name string) (places []place, away map[string]string, err error) {
	if err := a.cfg.State.Ready(ctx); err != nil {
		return nil, nil, err
	}
	view := a.cfg.State.View()
	var others []place
	known, answers := map[string]bool{}, map[string]bool{}
	away = map[string]string{}
	for _, node := range slices.Sorted(maps.Keys(maps.Collect(state.Nodes.All(view)))) {
		status, judged := state.NodeStatuses.Get(view, node)
		n, _ := state.Nodes.Get(view, node)
		for _, t := range n.Targets {
			p := place{node, t.Driver, t.Name}
			if t.Kind != core.DriverMetrics {
				continue
			}
			known[p.String()] = true
			if name != "" && name != t.Name && name != p.String() {
				continue
			}
			if t.Healthy && (!judged || status.State == core.NodeReady) {
				places = append(places, p)
				answers[p.String()] = true
				continue
			}
			others = append(others, p)
			away[p.String()] = t.Reason
			if t.Healthy {
				away[p.String()] = "node " + node + " does not answer"
			}
		}
	}
	maps.DeleteFunc(away, func(name, _ string) bool { return answers[name] })
	switch {
	case len(places) > 0:
		return places, away, nil
	case len(others) > 0:
		return others, nil, nil
	case len(known) > 0:
		return nil, nil, core.Errorf(core.CodeNotFound, "no metrics target is called %q", name).
			WithHint("there is %s", strings.Join(slices.Sorted(maps.Keys(known)), ", "))
	}
	return nil, nil, core.Errorf(core.CodeNotFound, "no node has a metrics target").
		WithHint("install instar-metrics-instar beside instard and start instard again")
}
