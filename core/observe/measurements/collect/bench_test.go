package collect

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

const (
	crowd    = 1000 // instances
	perRoute = 10
)

// crowded is a node with many instances. The calls of both drivers use the wire.
type crowded struct {
	drivers
	traffic sdk.Traffic
}

func (c crowded) Traffic(string, string) (sdk.Traffic, error) { return c.traffic, nil }

// crowdedPlane counts one more request for each endpoint with every call.
type crowdedPlane struct {
	*sdktest.NoopTraffic
	counted uint64
}

func (p *crowdedPlane) Observe(_ context.Context, route string) (sdk.Observation, error) {
	p.counted++
	pool := sdk.PoolObservation{Revision: 1, Weight: 1}
	for n := range perRoute {
		id := fmt.Sprintf("%s-%06d", route, n)
		pool.Endpoints = append(pool.Endpoints, sdk.EndpointObservation{
			ID: id, Address: "127.0.0.1:8080", State: sdk.EndpointUp, Requests: p.counted,
			Latency: sdk.Latency{P99: time.Millisecond, Count: 1},
		})
	}
	return sdk.Observation{Route: route, Generation: 1, Listening: true, Pools: []sdk.PoolObservation{pool}}, nil
}

// crowdedHost measures all instances once per call.
type crowdedHost struct{ *sdktest.NoopCompute }

func (crowdedHost) Usage(_ context.Context, _ time.Duration, report func([]sdk.Usage) error) error {
	samples := make([]sdk.Usage, 0, crowd)
	for n := range crowd {
		id := fmt.Sprintf("service-%03d-%06d", n/perRoute, n%perRoute)
		samples = append(samples, sdk.Usage{ID: id, At: time.Now(), CPUNanos: uint64(time.Now().UnixNano()), Memory: 1 << 27})
	}
	return report(samples)
}

// BenchmarkMeasuring measures the work of a node with 1,000 instances and 100 routes in each measure.Step, including
// the drivers' side of the wire.
func BenchmarkMeasuring(b *testing.B) {
	c, _ := newCollector(b)
	_, err := c.cfg.State.Update(b.Context(), core.Meta{Principal: "controller", Verb: "test.put"},
		func(tx *state.Tx) error {
			for n := range crowd {
				route := fmt.Sprintf("service-%03d", n/perRoute)
				id := fmt.Sprintf("%s-%06d", route, n%perRoute)
				state.Instances.Put(tx, id, core.Instance{Format: 1, ID: id, Service: route, Revision: 1, Node: "n1"})
				state.Routes.Put(tx, route, core.Route{
					Format: 1, Name: route, Service: route, Generation: 1, Spec: core.RouteSpec{Name: route, Driver: "proxy"},
				})
			}
			return nil
		})
	if err != nil {
		b.Fatal(err)
	}
	c.cfg.Drivers = crowded{traffic: sdktest.ServeTraffic(b, &crowdedPlane{NoopTraffic: &sdktest.NoopTraffic{}})}
	compute := sdktest.ServeCompute(b, crowdedHost{&sdktest.NoopCompute{}})
	last := map[string]used{}
	at := time.Now().Truncate(measure.Step)
	before := cpuTime(b)
	for b.Loop() {
		at = at.Add(measure.Step)
		c.pass(b.Context(), at)
		err := compute.Usage(b.Context(), measure.Step, func(samples []sdk.Usage) error {
			for i := range samples {
				samples[i].At = at
			}
			c.noteUsage(last, samples, at)
			return nil
		})
		if err != nil && sdk.CodeOf(err) != sdk.CodeUnavailable { // the end of the stream
			b.Fatal(err)
		}
	}
	each := (cpuTime(b) - before) / time.Duration(b.N)
	b.ReportMetric(100*float64(each)/float64(measure.Step), "%core")
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkRead measures a query for an hour of 10,000 instances on one node.
func BenchmarkRead(b *testing.B) {
	h := measure.NewHistory()
	now := time.Now()
	for step := range int64(measure.Keep / measure.Step) {
		for n := range 10_000 {
			index := measure.Nearest(now) - int64(measure.Keep/measure.Step) + step + 1
			h.PutUsage(measure.About{ID: fmt.Sprint(n), Service: fmt.Sprint(n % 100)}, index-1, index, measure.Usage{CPU: 1})
		}
	}
	for name, services := range map[string][]string{"all": nil, "service": {"7"}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				q := measure.NewQuery(services, now.Add(-measure.Keep), now, now)
				if len(measure.Merge(q, map[string][]measure.Part{"n1": h.Read(q)})) == 0 {
					b.Fatal("nothing")
				}
			}
		})
	}
}
