// Command scale measures automatic scaling: run `go run ./e2e/bench/scale` in the root of the repository. First, the
// scaling loop of the leader decides about 5,000 services. Kubernetes states that its HorizontalPodAutoscaler handles
// the same number within its 15 s. Decisions per second are based on CPU time, so other load on the machine has no
// influence. Then the load of a service on a real instard quadruples, and the benchmark measures the steps until a
// new instance responds. Last, a pool of machines lacks room, and grows.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/bench/report"
)

func main() {
	rounds := flag.Int("rounds", 20, "how many ticks are measured")
	services := flag.Int("services", 5000, "services that scale by themselves")
	instances := flag.Int("instances", 4, "instances of each")
	steps := flag.Int("steps", 10, "how many load steps are measured")
	report.ParseFlags("-rounds 1 -services 50 -steps 1")
	if err := run(*rounds, *services, *instances, *steps); err != nil {
		fmt.Fprintln(os.Stderr, "bench scale:", err)
		os.Exit(1)
	}
}

// begin is the time of the first tick.
var begin = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func run(rounds, services, instances, steps int) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(ctx) }()
	if err := s.Ready(ctx); err != nil {
		return err
	}
	load := &measured{}
	for from := 0; from < services; from += 500 {
		if err := fill(ctx, s, load, from, min(from+500, services), instances); err != nil {
			return err
		}
	}
	decisions := &written{}
	feature := &scaling.Feature{State: s, Measures: load, Now: time.Now, Logger: hclog.NewNullLogger()}
	loop := feature.NewController(decisions.Autoscale)
	at := begin
	first := cpuTime()
	loop.Tick(ctx, at)
	first = cpuTime() - first
	var ticks, walls []float64
	for range rounds {
		at = at.Add(scale.Tick)
		used, now := time.Duration(0), time.Duration(0)
		for _, look := range []time.Duration{2 * measure.Step, measure.Step, 0} {
			load.prepare(at.Add(-look))
			before, begun := cpuTime(), time.Now()
			if look > 0 {
				loop.Look(ctx, at.Add(-look))
			} else {
				loop.Tick(ctx, at)
			}
			used, now = used+cpuTime()-before, now+time.Since(begun)
		}
		ticks, walls = append(ticks, used.Seconds()), append(walls, now.Seconds())
	}
	if decisions.count > 0 {
		return errors.New("the load is as it should be, and counts have changed")
	}
	name := fmt.Sprintf("%d services, %d instances", services, services*instances)
	tick := report.Median(ticks)
	rows := []report.Row{
		{Case: name, Subject: "instar", Metric: "decisions on one core", Value: float64(services) / tick, Unit: "1/s"},
		{Case: name, Subject: "instar", Metric: "a tick with its two looks", Value: report.Median(walls), Unit: "s"},
		{Case: name, Subject: "instar", Metric: "share of a core", Value: tick / scale.Tick.Seconds() * 100, Unit: "%"},
		{Case: name, Subject: "instar", Metric: "first tick of a leader", Value: first.Seconds(), Unit: "s of cpu"},
		{Case: name, Subject: "HPA, as stated", Metric: "decisions on one core", Value: 5000. / 15, Unit: "1/s"},
	}
	if steps > 0 {
		more, err := react(ctx, steps)
		if err != nil {
			return err
		}
		rows = append(rows, more...)
	}

	if steps > 0 && os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "bench scale: the pool is left out, because its machines need root")
	} else if steps > 0 {
		more, err := growPool(ctx, min(steps, 5))
		if err != nil {
			return err
		}
		rows = append(rows, more...)
	}
	return report.Write(os.Stdout, "scale", rows)
}

// fill creates services that scale by two targets and have the right number of instances.
func fill(ctx context.Context, s *state.State, load *measured, from, to, instances int) error {
	_, err := s.Update(ctx, core.Meta{Principal: "bench", Verb: "fill"}, func(tx *state.Tx) error {
		for i := from; i < to; i++ {
			name := fmt.Sprintf("s%05d", i)
			state.Services.Put(tx, name, core.Service{
				Format: core.Format, Name: name, Count: instances, Revision: 1, Active: 1, Revisions: 1,
			})
			state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{
				Format: core.Format, Service: name, Number: 1, Spec: core.Spec{Resources: core.Resources{CPU: 1000}},
			})
			state.Scalings.Put(tx, name, core.Scaling{Format: core.Format, Service: name, Spec: spec()})
			for j := range instances {
				id := fmt.Sprintf("%s-%d", name, j)
				made := begin.Add(-time.Hour)
				state.Instances.Put(tx, id, core.Instance{
					Format: core.Format, ID: id, Service: name, Revision: 1, Node: "n1", Desired: core.DesiredRun, Created: made,
				})
				state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
					Format: core.Format, ID: id, Service: name, Node: "n1", Phase: core.InstanceRunning, Healthy: true,
					HealthySince: made.Add(time.Second),
				})
				load.instances = append(load.instances, measure.Instance{ID: id, Service: name, Revision: 1, Node: "n1"})
			}
		}
		return nil
	})
	return err
}

func spec() core.ScaleSpec {
	second := core.Duration(time.Second)
	return core.ScaleSpec{
		Min: 2, Max: 40, Mode: core.ScaleActs, Tolerance: 0.1,
		Targets: []core.ScaleTarget{
			{Name: "cpu", Measured: core.Measured{Measure: core.MeasureCPU}, Value: 0.7},
			{Name: "requests", Measured: core.Measured{Measure: core.MeasureRequests}, Value: 100},
		},
		Out: core.ScalePace{Most: []core.Bound{"4", "100%"}, Every: 15 * second},
		In:  core.ScalePace{Window: 300 * second, Most: []core.Bound{"100%"}, Every: 15 * second},
	}
}

// measured has constant measurements of all instances.
type measured struct {
	instances []measure.Instance
	until     time.Time
}

func points(from, to time.Time) []measure.Point {
	var out []measure.Point
	for at := from.Add(measure.Step); !at.After(to); at = at.Add(measure.Step) {
		out = append(out, measure.Point{At: at, CPU: 0.7, Memory: 1 << 28, Requests: 98, InFlight: 3, Latency: 0.02})
	}
	return out
}

// prepare creates the measurements for the tick that ends at a time. This is not part of the measured time.
func (m *measured) prepare(at time.Time) {
	all := points(at.Add(-scale.Tick), at)
	for i := range m.instances {
		m.instances[i].Points = all
	}
	m.until = at
}

// Load implements scaling.Measures.
func (m *measured) Load(_ context.Context, _ []string, from, to time.Time) (measure.Load, error) {
	if !m.until.Equal(to) {
		all := points(from, to)
		for i := range m.instances {
			m.instances[i].Points = all
		}
	}
	return measure.Load{Instances: m.instances}, nil
}

// written counts the changes.
type written struct{ count int }

// Autoscale takes the place of scaling.Feature.Autoscale.
func (w *written) Autoscale(context.Context, core.ScaleDecision, uint64) error {
	w.count++
	return nil
}

// cpuTime returns the user and system time of this process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // cannot fail for the own process
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
