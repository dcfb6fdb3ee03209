package e2e

import (
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/load"
	"github.com/instarhq/instar/e2e/soak"
)

// sessions opens WebSockets on a machine until the end of the test.
func (m *machines) sessions(at, number int) *load.Run {
	m.Helper()
	target, err := m.lab.Forward(m.ctx, at+1, shopAddress)
	failOn(m.T, err)
	run, err := load.Start(m.ctx, load.Config{Target: target, Timeout: time.Minute, Streams: []load.Stream{
		{Kind: load.WebSocket, Rate: float64(number), Users: number, Path: "/ws", Session: time.Hour},
	}})
	failOn(m.T, err)
	m.Cleanup(func() { run.Stop() })
	return run
}

// stored returns the values of a query in the last ten minutes, according to a machine; none if it does not respond.
func (m *machines) stored(at int, query string) (values []float64) {
	answer, err := m.Nodes[at].API.QueryMetrics(m.ctx, core.MetricsQuery{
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
	m := newMachinesWith(t, withMetrics(t))
	m.must(0, "apply", "-yes", filepath.Join(built.repository, "e2e/testdata/sources.hcl"),
		"-var", "artifact="+built.shop, "-var", "births="+m.births,
		"-var", "listen="+shopAddress, "-var", "quiet=10m")
	has := func(at int, sessions float64) func() bool {
		return func() bool { return slices.Contains(m.stored(at, "sum(shop_sessions)"), sessions) }
	}
	first := m.sessions(2, 8)
	m.await("three instances for 8 sessions", func() bool {
		view, err := m.Nodes[1].API.Service(m.ctx, "shop", 0)
		return err == nil && view.Service.Count == 3 && view.Healthy == 3
	})
	for at := range m.Nodes {
		m.await("8 sessions are known on "+m.Names[at], has(at, 8))
		m.await("instances of all machines are known on "+m.Names[at], func() bool {
			return slices.Contains(m.stored(at, "count(count by (node) (shop_sessions))"), 3)
		})
	}
	first.Stop()
	m.await("no sessions are left", func() bool { // also on n1, which will not respond later
		values := m.stored(2, "sum(shop_sessions)")
		return len(values) > 0 && values[len(values)-1] == 0
	})

	failOn(t, m.lab.Vanish(m.ctx, 1))
	_, err := m.Leader(m.ctx, "n1")
	failOn(t, err)
	second := m.sessions(2, 5)
	m.await("5 sessions are known without n1", has(2, 5))
	second.Stop()
	failOn(t, m.Nodes[0].StartAgain(m.ctx))
	failOn(t, m.Nodes[0].AwaitReady(m.ctx))

	failOn(t, m.lab.Vanish(m.ctx, 2))
	_, err = m.Leader(m.ctx, "n2")
	failOn(t, err)
	for _, at := range []int{0, 2} {
		m.await("8 sessions are still known on "+m.Names[at], has(at, 8))
		if explanation, err := m.Nodes[at].API.ExplainScaling(m.ctx, "shop"); err != nil || explanation.Decision.To != 3 {
			t.Errorf("%s would have another number than 3: %v\n%s", m.Names[at], err, explanation.Decision.Text)
		}
	}
}
