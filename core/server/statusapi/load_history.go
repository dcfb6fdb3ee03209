package statusapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

const (
	maxWindow = 31 * 24 * time.Hour
	// maxStoredPoints limits the points of a history from the metrics targets.
	maxStoredPoints = 360
)

// storedFigures has the query for each figure of a service. %[1]s selects the service.
var storedFigures = []struct {
	query string
	set   func(*core.Figures, *float64)
}{
	{"sum(instar_instance_cpu_cores%[1]s)", func(f *core.Figures, v *float64) { f.CPU = v }},
	{"sum(instar_instance_memory_bytes%[1]s)", func(f *core.Figures, v *float64) { f.Memory = v }},
	{
		"sum(instar_instance_requests_per_second%[1]s or instar_service_unserved_per_second%[1]s)",
		func(f *core.Figures, v *float64) { f.Requests = v },
	},
	{
		"sum(instar_instance_errors_per_second%[1]s or instar_service_unserved_per_second%[1]s)",
		func(f *core.Figures, v *float64) { f.Errors = v },
	},
	{"sum(instar_instance_requests_in_flight%[1]s)", func(f *core.Figures, v *float64) { f.InFlight = v }},
	{
		"sum(instar_instance_latency_p99_seconds%[1]s * instar_instance_requests_per_second%[1]s)" +
			" / (sum(instar_instance_requests_per_second%[1]s) > 0)",
		func(f *core.Figures, v *float64) { f.Latency = v },
	},
}

type loadHistoryInput struct {
	route.ServiceInput
	Window string `query:"window" default:"1h" maxLength:"32" doc:"The period until now; over 1h needs a metrics target"`
}

func (h Load) history(ctx context.Context, in *loadHistoryInput) (core.LoadHistory, error) {
	window, err := spec.ParseDuration(in.Window)
	if err != nil || window < time.Minute || window > maxWindow {
		return core.LoadHistory{}, core.Errorf(core.CodeInvalid,
			"%q is not a valid window: use a duration from 1m to %.0fh", in.Window, maxWindow.Hours())
	}
	if _, err := state.Services.Find(h.State.View(), in.Service); err != nil {
		return core.LoadHistory{}, err
	}
	now := h.Now().UTC()
	out := core.LoadHistory{Service: in.Service, From: now.Add(-window), To: now, Points: []core.LoadPoint{}}
	read := h.readNodes
	if window > measure.Keep {
		read = h.readTargets
	}
	figures, err := read(ctx, &out)
	for _, at := range slices.SortedFunc(maps.Keys(figures), time.Time.Compare) {
		out.Points = append(out.Points, core.LoadPoint{At: at, Figures: figures[at]})
	}
	return out, err
}

// readNodes returns the figures that the nodes have in memory. It sets Step and Missing.
func (h Load) readNodes(ctx context.Context, out *core.LoadHistory) (map[time.Time]core.Figures, error) {
	measured, err := h.Measure(ctx, []string{out.Service}, out.From, out.To)
	if err != nil {
		return nil, err
	}
	out.Step, out.Missing = core.Duration(time.Minute), measured.Missing
	// Only some instances have reported the newest points, so their sum would look like a drop.
	complete := out.To.Add(-2 * measure.Step)
	sums, figures := map[time.Time]sum{}, map[time.Time]core.Figures{}
	for _, inst := range measured.Instances {
		for i := range inst.Points {
			at, f := inst.Points[i].At.UTC(), latest(inst.Points[i:i+1])
			if f == (core.Figures{}) || at.After(complete) {
				continue
			}
			total := sums[at]
			total.add(&f)
			sums[at], figures[at] = total, total.Figures
		}
	}

	for _, rate := range measured.Unserved[out.Service] {
		if at := rate.At.UTC(); rate.PerSecond > 0 && !at.After(complete) {
			figures[at] = withUnserved(figures[at], rate)
		}
	}
	return figures, nil
}

// readTargets returns the highest figures of each step from the metrics targets, so that a peak stays visible.
// It sets Step and Missing.
func (h Load) readTargets(ctx context.Context, out *core.LoadHistory) (map[time.Time]core.Figures, error) {
	window := out.To.Sub(out.From)
	step := (window / maxStoredPoints).Truncate(time.Minute) + time.Minute
	out.Step = core.Duration(step)
	figures := map[time.Time]core.Figures{}
	for _, stored := range storedFigures {
		query := fmt.Sprintf(stored.query, fmt.Sprintf("{service=%q}", out.Service))
		answer, err := h.Query(ctx, core.MetricsQuery{
			Text: fmt.Sprintf("max_over_time((%s)[%.0fm:1m])", query, step.Minutes()),
			At:   out.To, Window: window.Truncate(step), Step: step,
		})
		if err != nil {
			return nil, err
		}
		if answer.Status == core.MetricsPartial {
			out.Missing = map[string]string{answer.Node: answer.Target + " has only a part of the samples"}
		}
		for _, series := range answer.Series {
			for _, sample := range series.Samples {
				f := figures[sample.At]
				stored.set(&f, sample.Value)
				figures[sample.At] = f
			}
		}
	}
	return figures, nil
}
