package export

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// values returns the stored values of a series; "end" is the mark at its end.
func (d *database) values(key string) string {
	var out []string
	for _, s := range d.stored[key] {
		if math.Float64bits(s.Value) == math.Float64bits(ended) {
			out = append(out, "end")
		} else {
			out = append(out, fmt.Sprint(s.Value))
		}
	}
	return strings.Join(out, " ")
}

// A series ends when its page does not have it any more, or when its instance ends. It continues while the page cannot
// be read.
func TestSeriesOfPagesEnd(t *testing.T) {
	page := "depth{queue=\"mail\"} 7\nworkers 2\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if page == "" {
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte(page))
	}))
	defer server.Close()
	db := &database{stored: map[string][]sdk.Sample{}, labels: map[string]map[string]string{}}
	st := newState(t, func(tx *state.Tx) {
		putNode(tx, "n1", true, "write")
		state.Revisions.Put(tx, core.RevisionID("mail", 1), core.Revision{
			Format: 1, Service: "mail", Number: 1, Spec: core.Spec{Metrics: &core.MetricsSpec{Port: "http", Path: "/"}},
		})
		state.Instances.Put(tx, "a", core.Instance{Format: 1, ID: "a", Service: "mail", Revision: 1, Node: "n1"})
		state.InstanceStatuses.Put(tx, "a", core.InstanceStatus{
			Format: 1, ID: "a", Service: "mail", Node: "n1", Phase: core.InstanceRunning, Healthy: true,
			Addresses: map[string]string{"http": strings.TrimPrefix(server.URL, "http://")},
		})
	})
	e := New(Config{Node: "n1", State: st, Drivers: drivers{db}, Logger: hclog.NewNullLogger()})
	look := func() { e.scrape(t.Context(), st.View(), []string{"n1"}) }
	look()
	page = "workers 3\n"
	look()
	page = ""
	look()
	put(t, st, func(tx *state.Tx) {
		state.Instances.Delete(tx, "a")
		state.InstanceStatuses.Delete(tx, "a")
	})
	look()
	look()
	for key, want := range map[string]string{"depth a": "7 end", "workers a": "2 3 end", "up a": "1 1 0 end"} {
		if got := db.values(key); got != want {
			t.Errorf("%s: %s, want %s", key, got, want)
		}
	}
}

// The measurements of an instance end with it, also if the last point is late.
func TestMeasurementsEnd(t *testing.T) {
	begin := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	with := func(points ...int) []measure.Instance {
		inst := measure.Instance{ID: "a", Service: "shop", Revision: 3, Node: "n1"}
		for _, n := range points {
			none := math.NaN()
			inst.Points = append(inst.Points, measure.Point{
				At: begin.Add(time.Duration(n) * measure.Step), CPU: float64(n), Memory: none, Requests: none,
				Errors: none, InFlight: none, Latency: none,
			})
		}
		return []measure.Instance{inst}
	}
	s, is := &stored{}, false
	gone := func(string) bool { return is }
	var got []string
	for round, instances := range [][]measure.Instance{
		with(1, 2), with(1, 2), with(1, 2, 3), with(2, 3), with(2, 3), with(3, 5), with(3, 5), nil, nil,
	} {
		is = round >= 2
		series, last := s.next(instances, gone)
		s = &stored{last: last}
		text := "-"
		for _, one := range series {
			text = ""
			for _, p := range one.Samples {
				n := int(p.At.Sub(begin) / measure.Step)
				if math.IsNaN(p.Value) {
					text += fmt.Sprint(" end@", n)
				} else {
					text += fmt.Sprint(" ", n)
				}
			}
		}
		got = append(got, strings.TrimSpace(text))
	}
	if all := strings.Join(got, ", "); all != "1 2, -, 3, end@4, -, 5, end@6, -, -" {
		t.Error(all)
	}
}
