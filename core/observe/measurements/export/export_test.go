package export

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// database is a metrics driver that stores its input.
type database struct {
	sdk.Metrics
	mu     sync.Mutex
	stored map[string][]sdk.Sample // by name and instance
	labels map[string]map[string]string
	fails  bool
}

func (d *database) Write(_ context.Context, series []sdk.Series) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fails {
		return sdk.Unavailable(0, "it is restarted")
	}
	for _, s := range series {
		key := s.Labels[sdk.LabelName] + " " + s.Instance
		d.stored[key] = append(d.stored[key], s.Samples...)
		d.labels[key] = s.Labels
	}
	return nil
}

// drivers is a node with one metrics target.
type drivers struct{ database *database }

func (d drivers) Targets() []core.Target {
	return []core.Target{{Kind: core.DriverMetrics, Driver: "db", Name: "local", Healthy: true}}
}
func (d drivers) Metrics(string, string) (sdk.Metrics, error) { return d.database, nil }

func putNode(tx *state.Tx, name string, healthy bool, capabilities ...string) {
	state.Nodes.Put(tx, name, core.Node{
		Format: 1, Name: name,
		Targets: []core.Target{{Kind: core.DriverMetrics, Driver: "db", Name: "local", Healthy: healthy}},
	})
	id := core.DriverID(name, core.DriverMetrics, "db")
	state.Drivers.Put(tx, id, core.Driver{
		Format: 1, Name: "db", Kind: core.DriverMetrics, Node: name, Capabilities: capabilities,
	})
}

func newState(t *testing.T, fn func(tx *state.Tx)) *state.State {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := st.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("state: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	put(t, st, fn)
	return st
}

func put(t *testing.T, st *state.State, fn func(tx *state.Tx)) {
	t.Helper()
	_, err := st.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.put"},
		func(tx *state.Tx) error { fn(tx); return nil })
	if err != nil {
		t.Fatal(err)
	}
}

// Two nodes store everything. All nodes agree on them, and choose others when one is lost.
func TestKeepers(t *testing.T) {
	st := newState(t, func(tx *state.Tx) {
		putNode(tx, "n1", true)
		putNode(tx, "n2", true, "write")
		putNode(tx, "n3", false, "write")
		putNode(tx, "n4", true, "write")
		putNode(tx, "n5", true, "write")
	})
	want := func(names ...string) {
		t.Helper()
		if got := Keepers(st.View()); !slices.Equal(got, names) {
			t.Errorf("%v, want %v", got, names)
		}
	}
	want("n2", "n4")
	put(t, st, func(tx *state.Tx) {
		state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: 1, Node: "n2", State: core.NodeUnreachable})
	})
	want("n4", "n5")
	put(t, st, func(tx *state.Tx) {
		state.Members.Put(tx, "n4", core.Member{Format: 1, Name: "n4", State: core.MemberRemoved})
	})
	want("n5")
}

// Each sample is stored once, also a late one, and samples of a time when the database was down.
func TestSamplesAreStoredOnce(t *testing.T) {
	db := &database{stored: map[string][]sdk.Sample{}, labels: map[string]map[string]string{}}
	st := newState(t, func(tx *state.Tx) { putNode(tx, "n1", true, "write") })
	begin := time.Now().Truncate(measure.Step).Add(-5 * time.Minute)
	known := 0 // measured points
	e := New(Config{
		Node: "n1", State: st, Drivers: drivers{db}, Logger: hclog.NewNullLogger(),
		Load: func(_ context.Context, _ []string, from, to time.Time) (measure.Load, error) {
			inst := measure.Instance{ID: "a", Service: "shop", Revision: 3, Node: "n1"}
			for n := range known {
				p := measure.Point{
					At: begin.Add(time.Duration(n) * measure.Step), CPU: math.NaN(), Memory: float64(n), Requests: 1,
					Errors: math.NaN(), InFlight: 0, Latency: math.NaN(),
				}
				if n < known-3 { // CPU is three points late
					p.CPU = float64(n)
				}
				if p.At.After(from) && !p.At.After(to) {
					inst.Points = append(inst.Points, p)
				}
			}
			return measure.Load{Instances: []measure.Instance{inst}}, nil
		},
	})
	for _, known = range []int{10, 13, 20, 30, 43} {
		db.fails = known == 20
		e.store(t.Context(), st.View(), begin.Add(time.Duration(known)*measure.Step+settled))
	}
	for name, want := range map[string]int{
		"instar_instance_memory_bytes a": 43, "instar_instance_cpu_cores a": 40, "instar_instance_errors_per_second a": 0,
	} {
		got := db.stored[name]
		times := map[time.Time]int{}
		for _, s := range got {
			times[s.At]++
			if n := int(s.At.Sub(begin) / measure.Step); s.Value != float64(n) {
				t.Errorf("%s: point %d is %v", name, n, s.Value)
			}
		}
		if len(times) != want {
			t.Errorf("%s: %d points, want %d", name, len(times), want)
		}
	}
	if got := fmt.Sprint(db.labels["instar_instance_memory_bytes a"]); got !=
		"map[__name__:instar_instance_memory_bytes instance:a node:n1 revision:3 service:shop]" {
		t.Error(got)
	}
}

// The metrics of instances are stored with labels for their origin. A page that cannot be read is reported once for its
// service, without content that some users may not read.
func TestPages(t *testing.T) {
	pagesOf := map[string]string{
		"good":     "# TYPE queue_depth gauge\nqueue_depth{queue=\"mail\",service=\"own\"} 7\njobs_total 3 1000\n",
		"garbage":  "<html>hunter2</html>",
		"endless":  strings.Repeat("# a comment that says nothing at all\n", pageBytes/36),
		"crowded":  crowdedPage(),
		"empty":    "",
		"missing":  "404",
		"redirect": "302",
		"cut":      "cut",
	}
	var asked sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.Trim(r.URL.Path, "/")
		asked.Store(name, true)
		switch text := pagesOf[name]; text {
		case "404":
			http.NotFound(w, r)
		case "cut":
			w.Header().Set("Content-Length", "100")
		case "302":
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		default:
			_, _ = w.Write([]byte(text))
		}
	}))
	defer server.Close()
	db := &database{stored: map[string][]sdk.Sample{}, labels: map[string]map[string]string{}}
	st := newState(t, func(tx *state.Tx) {
		putNode(tx, "n1", true, "write")
		for name := range pagesOf {
			state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{
				Format: 1, Service: name, Number: 1, Spec: core.Spec{Metrics: &core.MetricsSpec{Port: "http", Path: "/" + name}},
			})
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Revision: 1, Active: 1})
			state.Instances.Put(tx, name+"-a", core.Instance{Format: 1, ID: name + "-a", Service: name, Revision: 1, Node: "n1"})
			state.InstanceStatuses.Put(tx, name+"-a", core.InstanceStatus{
				Format: 1, ID: name + "-a", Service: name, Node: "n1", Phase: core.InstanceRunning, Healthy: true,
				Addresses: map[string]string{"http": strings.TrimPrefix(server.URL, "http://")},
			})
		}
	})
	e := New(Config{Node: "n1", State: st, Drivers: drivers{db}, Logger: hclog.NewNullLogger()})
	e.scrape(t.Context(), st.View(), []string{"n1"})
	if risks := e.Risks(t.Context()); len(risks) > 0 {
		t.Errorf("after one look: %v", risks)
	}
	e.scrape(t.Context(), st.View(), []string{"n1"})
	if got := fmt.Sprint(db.labels["queue_depth good-a"]); got !=
		"map[__name__:queue_depth exported_service:own instance:good-a node:n1 queue:mail revision:1 service:good]" {
		t.Error(got)
	}
	if jobs := db.stored["jobs_total good-a"]; len(jobs) != 2 || jobs[1].Value != 3 || time.Since(jobs[1].At) > time.Hour {
		t.Errorf("%+v", jobs)
	}
	for name := range pagesOf {
		want := 0.0
		if name == "good" || name == "empty" {
			want = 1
		}
		if up := db.stored["up "+name+"-a"]; len(up) != 2 || up[0].Value != want {
			t.Errorf("%s: up is %+v", name, up)
		}
	}
	if _, followed := asked.Load("elsewhere"); followed {
		t.Error("a redirect was followed")
	}
	sentences := map[string]string{
		"crowded": "more than 5000 series", "endless": "more than 8 MiB", "garbage": "not in Prometheus' text format",
		"missing": "404 Not Found", "redirect": "302 Found",
		"cut": "is incomplete",
	}
	risks := e.Risks(t.Context())
	if len(risks) != len(sentences) {
		t.Errorf("%d risks: %+v", len(risks), risks)
	}
	for _, r := range risks {
		name, _, _ := strings.Cut(strings.TrimPrefix(r.Message, "service "), ":")
		if sentences[name] == "" || !strings.Contains(r.Message, sentences[name]) ||
			strings.Contains(core.WithoutExcerpts(r.Message), "hunter2") {
			t.Errorf("%+v", r)
		}
	}
}

func crowdedPage() string {
	var text strings.Builder
	for n := range pageSeries + 1 {
		fmt.Fprintf(&text, "a{n=\"%d\"} 1\n", n)
	}
	return text.String()
}

func TestPausedTargetGetsNoSamples(t *testing.T) {
	for paused, want := range map[bool]int{false: 1, true: 0} {
		st := newState(t, func(tx *state.Tx) {
			putNode(tx, "n1", true, "write")
			lease := core.Lease{Format: 1, Kind: "metrics", Driver: "db", Target: "local", Paused: paused}
			state.Leases.Put(tx, lease.ID(), lease)
		})

		e := New(Config{Node: "n1", State: st, Drivers: drivers{&database{}}})
		if got := len(e.writers()); got != want {
			t.Errorf("paused: %t; %d targets get samples", paused, got)
		}
	}
}
