package export

import (
	"context"
	"maps"
	"math"
	"strconv"
	"time"

	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// metrics returns the stored samples of each instance.
var metrics = []struct {
	name  string
	value func(*measure.Point) float64
}{
	{"instar_instance_cpu_cores", func(p *measure.Point) float64 { return p.CPU }},
	{"instar_instance_memory_bytes", func(p *measure.Point) float64 { return p.Memory }},
	{"instar_instance_requests_per_second", func(p *measure.Point) float64 { return p.Requests }},
	{"instar_instance_errors_per_second", func(p *measure.Point) float64 { return p.Errors }},
	{"instar_instance_requests_in_flight", func(p *measure.Point) float64 { return p.InFlight }},
	{"instar_instance_latency_p99_seconds", func(p *measure.Point) float64 { return p.Latency }},
}

const (
	// settled is the age at which every node has its measurements for a point.
	settled = 2 * measure.Step
	// belated is the maximum age of a late point, from a driver that measures rarely.
	belated = time.Minute + settled + every
)

// stored records which samples have been stored, so that none is stored twice.
type stored struct {
	from time.Time         // start of the next query; zero: as far back as points have full resolution
	last map[string]latest // by instance
}

// latest is the last stored sample of an instance.
type latest struct {
	labels map[string]string
	at     []float64 // time of the last sample of each metric, in Unix seconds
	ended  bool
}

// store passes the cluster's measurements to this node's drivers. A node that starts to store also gets the last
// minutes.
func (e *Exporter) store(ctx context.Context, view *state.View, now time.Time) {
	from := now.Add(-belated)
	if e.stored.from.Before(from) {
		from = e.stored.from
		if oldest := now.Add(-measure.Fine + time.Minute); from.Before(oldest) {
			from = oldest
		}
	}
	load, err := e.cfg.Load(ctx, nil, from, now.Add(-settled))
	if err != nil {
		return
	}

	dropPartialTraffic(view, &load)
	series, last := e.stored.next(load.Instances, func(id string) bool { return isGone(view, id) })
	series = append(series, unservedSeries(&load)...)
	if len(series) > 0 && e.write(ctx, series) != nil {
		return // everything is repeated later, which drivers allow
	}
	e.stored = &stored{from: now.Add(-belated), last: last}
}

// next returns the new samples, and the state after they have been stored.
func (s *stored) next(
	instances []measure.Instance, gone func(id string) bool,
) (out []sdk.Series, present map[string]latest) {
	present = make(map[string]latest, len(instances))
	for i := range instances {
		inst := &instances[i]
		last := latest{
			at: make([]float64, len(metrics)), labels: labelsOf(inst.ID, inst.Service, inst.Revision, inst.Node),
			ended: s.last[inst.ID].ended,
		}
		copy(last.at, s.last[inst.ID].at)
		before := len(out)
		for m, metric := range metrics {
			var samples []sdk.Sample
			for j := range inst.Points {
				p := &inst.Points[j]
				at := float64(p.At.Unix())
				if value := metric.value(p); at > last.at[m] && !math.IsNaN(value) {
					samples = append(samples, sdk.Sample{At: p.At, Value: value})
					last.at[m] = at
				}
			}
			if len(samples) > 0 {
				out = append(out, last.series(m, inst.ID, samples))
			}
		}
		if len(out) > before {
			last.ended = false
		} else if !last.ended && gone(inst.ID) {
			out = append(out, last.end(inst.ID)...)
			last.ended = true
		}
		present[inst.ID] = last
	}
	for id, last := range s.last {
		if _, is := present[id]; !is && !last.ended {
			out = append(out, last.end(id)...)
		}
	}
	return out, present
}

func (l *latest) series(metric int, id string, samples []sdk.Sample) sdk.Series {
	labels := maps.Clone(l.labels)
	labels[sdk.LabelName] = metrics[metric].name
	return sdk.Series{Labels: labels, Instance: id, Samples: samples}
}

// end ends the series of an instance that is gone, right after its last sample.
func (l *latest) end(id string) []sdk.Series {
	var out []sdk.Series
	for m, at := range l.at {
		if at > 0 {
			l.at[m] += measure.Step.Seconds()
			out = append(out, l.series(m, id, []sdk.Sample{{At: time.Unix(int64(l.at[m]), 0).UTC(), Value: ended}}))
		}
	}
	return out
}

// labelsOf returns the labels that describe the origin of samples.
func labelsOf(id, service string, revision int, node string) map[string]string {
	return map[string]string{"service": service, "revision": strconv.Itoa(revision), "instance": id, "node": node}
}
