package rollouts

import (
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
)

// sessions opens WebSockets on a machine until the end of the test.
func sessions(m *harness.Machines, at, number int) *load.Run {
	m.Helper()
	target, err := m.Lab.Forward(m.Ctx, at+1, harness.ShopAddress)
	harness.FailOn(m.T, err)
	run, err := load.Start(m.Ctx, load.Config{Target: target, Timeout: time.Minute, Streams: []load.Stream{
		{Kind: load.WebSocket, Rate: float64(number), Users: number, Path: "/ws", Session: time.Hour},
	}})
	harness.FailOn(m.T, err)
	m.Cleanup(func() { run.Stop() })
	return run
}

// stored returns the values of a query in the last ten minutes, according to a machine; none if it does not respond.
func stored(m *harness.Machines, at int, query string) (values []float64) {
	answer, err := m.Nodes[at].API.QueryMetrics(m.Ctx, core.MetricsQuery{
		Text: query, Window: 10 * time.Minute, Step: 5 * time.Second,
	})
	if err != nil {
		return nil
	}
	for _, series := range answer.Series {
		for _, sample := range series.Samples {
			if sample.Value != nil {
				values = append(values, math.Round(*sample.Value))
			}
		}
	}
	return values
}

// TestStoredMeasurementsOutliveNodes: two of three machines store measurements. First the leader fails, and after its
// return the other one. The remaining machines always have the earlier measurements, and no service scales in.
func TestStoredMeasurementsOutliveNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMachinesWith(t, withMetrics(t))
	m.Must(0, "apply", "-yes", filepath.Join(harness.Built.Repository, "e2e/testdata/sources.hcl"),
		"-var", "artifact="+harness.Built.Shop, "-var", "births="+m.Births,
		"-var", "listen="+harness.ShopAddress, "-var", "quiet=10m")
	has := func(at int, sessions float64) func() bool {
		return func() bool { return slices.Contains(stored(m, at, "sum(shop_sessions)"), sessions) }
	}
	first := sessions(m, 2, 8)
	m.Await("three instances for 8 sessions", func() bool {
		view, err := m.Nodes[1].API.Service(m.Ctx, "shop", 0)
		return err == nil && view.Service.Count == 3 && view.Healthy == 3
	})
	for at := range m.Nodes {
		m.Await("8 sessions are known on "+m.Names[at], has(at, 8))
		m.Await("instances of all machines are known on "+m.Names[at], func() bool {
			return slices.Contains(stored(m, at, "count(count by (node) (shop_sessions))"), 3)
		})
	}
	first.Stop()
	m.Await("no sessions are left", func() bool { // also on n1, which will not respond later
		values := stored(m, 2, "sum(shop_sessions)")
		return len(values) > 0 && values[len(values)-1] == 0
	})

	harness.FailOn(t, m.Lab.Vanish(m.Ctx, 1))
	_, err := m.Leader(m.Ctx, "n1")
	harness.FailOn(t, err)
	second := sessions(m, 2, 5)
	m.Await("5 sessions are known without n1", has(2, 5))
	second.Stop()
	harness.FailOn(t, m.Nodes[0].StartAgain(m.Ctx))
	harness.FailOn(t, m.Nodes[0].AwaitReady(m.Ctx))

	harness.FailOn(t, m.Lab.Vanish(m.Ctx, 2))
	_, err = m.Leader(m.Ctx, "n2")
	harness.FailOn(t, err)
	for _, at := range []int{0, 2} {
		m.Await("8 sessions are still known on "+m.Names[at], has(at, 8))
		if explanation, err := m.Nodes[at].API.ExplainScaling(m.Ctx, "shop"); err != nil || explanation.Decision.To != 3 {
			t.Errorf("%s would have another number than 3: %v\n%s", m.Names[at], err, explanation.Decision.Text)
		}
	}
}
