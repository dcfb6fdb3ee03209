package scale

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
)

// Each revision of a canary has two instances. The count must be enough for each of them alone.
func TestCountDuringCanary(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	const memory = 1 << 30 // the limit, beside 2 cores
	for _, c := range []struct {
		what        string
		target      core.ScaleTarget
		old, canary measure.Point
		want        int
	}{
		{
			"the old instances are overloaded", target(core.MeasureCPU, .5),
			measure.Point{CPU: 1.9, Requests: 95},
			measure.Point{CPU: .1, Requests: 5},
			4,
		},
		{
			"half of the load each", target(core.MeasureCPU, .5),
			measure.Point{CPU: 1, Requests: 50},
			measure.Point{CPU: 1, Requests: 50},
			4,
		},
		{
			"work in the background counts once", target(core.MeasureCPU, .5),
			measure.Point{CPU: .9, Requests: 9.5},
			measure.Point{CPU: .9, Requests: .5},
			2,
		},
		{
			"the canary needs more", target(core.MeasureCPU, .5),
			measure.Point{CPU: .6, Requests: 50},
			measure.Point{CPU: 2, Requests: 50},
			4,
		},
		{
			"a new revision without requests", target(core.MeasureCPU, .5),
			measure.Point{CPU: 1, Requests: 50},
			measure.Point{CPU: 2},
			2,
		},
		{"requests", target(core.MeasureRequests, 50), measure.Point{Requests: 95}, measure.Point{Requests: 5}, 4},
		{
			"memory", target(core.MeasureMemory, .5),
			measure.Point{Memory: memory * .75, Requests: 5},
			measure.Point{Memory: memory * .75, Requests: 5},
			3,
		},
		{
			"latency", target(core.MeasureLatency, .2),
			measure.Point{Latency: .3, Requests: 95},
			measure.Point{Latency: .01, Requests: 5},
			3,
		},
	} {
		old, canary := life(now, time.Hour, time.Second, c.old), life(now, time.Hour, time.Second, c.canary)
		canary.Revision = 2
		spec := hpaSpec(c.target)
		p := Population{
			Spec: &spec, Count: 2, Instances: []Instance{old, old, canary, canary},
			Serving: []Serving{{Revisions: []int{1}, Canary: 2}},
		}
		readings := p.At(now).Readings
		if got := demandOf(&spec, readings, 2).count; got != c.want {
			t.Errorf("%s: %d instances, want %d: %+v", c.what, got, c.want, readings)
		}
	}
}
