package terraform_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// gate controls an instance of the module "gate".
type gate struct {
	t    *testing.T
	dir  string
	spec sdk.InstanceSpec
}

func newGate(t *testing.T, d *terraform.Driver, passed ...string) gate {
	g := gate{t, t.TempDir(), spec(t, d, "gate", "w-1")}
	g.spec.Config = json.RawMessage(`{"inputs": {"dir": "` + g.dir + `"}}`)
	for _, step := range passed {
		g.pass(step)
	}
	return g
}

func (g gate) pass(step string) { must(g.t, os.WriteFile(g.dir+"/"+step, nil, 0o600)) }

func (g gate) await(steps string) {
	waittest.Until(g.t, steps, func() bool { return content(g.dir+"/steps") == steps })
}

// destroy destroys the instance, and checks that its resource was created and destroyed once.
func (g gate) destroy(d *terraform.Driver) {
	g.t.Helper()
	must(g.t, d.Destroy(g.t.Context(), g.spec.ID, 0))
	if steps := content(g.dir + "/steps"); steps != "create\ndestroy\n" {
		g.t.Errorf("the steps were %q", steps)
	}
}

func TestI4AnotherNodeDestroysTheResources(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	target := sharedBackend(t)
	first := open(t, t.TempDir(), target)
	g := newGate(t, first, "create", "destroy")
	run(t, first, g.spec)
	g.destroy(open(t, t.TempDir(), target))
}

func TestANewDriverWaitsForARunningDestroy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := open(t, dir, nil)
	g := newGate(t, first, "create")
	run(t, first, g.spec)
	go func() { _ = first.Destroy(t.Context(), g.spec.ID, 0) }() // Close cancels it
	g.await("create\ndestroy\n")
	must(t, first.Close(t.Context()))
	second := open(t, dir, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if second.Destroy(ctx, g.spec.ID, 0) == nil {
		t.Error("Destroy has returned before terraform")
	}
	g.pass("destroy")
	g.destroy(second)
}

// flakyBackend returns attributes of a target whose backend refuses all requests while down is set.
func flakyBackend(t *testing.T) (*atomic.Bool, map[string]any) {
	store := s3mem.New()
	must(t, store.CreateBucket("states"))
	s3 := gofakes3.New(store).Server()
	var down atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusForbidden) // as after credentials have expired
			return
		}
		s3.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return &down, s3Backend(server.URL)
}

// TestI4BackendFailsDuringApply leaves the only complete state in errored.tfstate. Destroy must use that.
func TestI4BackendFailsDuringApply(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	down, backend := flakyBackend(t)
	d := open(t, t.TempDir(), backend)
	g := newGate(t, d, "destroy")
	var creating sync.WaitGroup
	creating.Go(func() {
		if i, err := d.Create(t.Context(), g.spec); err != nil || i.State != sdk.StateExited {
			t.Errorf("%+v, %v", i, err)
		}
	})
	g.await("create\n")
	down.Store(true)
	g.pass("create")
	creating.Wait()
	down.Store(false)
	g.destroy(d)
}

func TestTargetIsUnhealthyWhileTheBackendRefuses(t *testing.T) {
	t.Parallel()
	down, backend := flakyBackend(t)
	d := open(t, t.TempDir(), backend)
	down.Store(true)
	if _, err := d.Inspect(t.Context(), "web-1"); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Fatalf("without a backend: %v", err)
	}
	down.Store(false)
	var reasons []string
	recovered := errors.New("healthy")
	err := d.Probe(t.Context(), func(h sdk.Health) error {
		reasons = append(reasons, h.Reason)
		if h.Healthy {
			return recovered
		}
		return nil
	})
	if !errors.Is(err, recovered) || !strings.Contains(reasons[0], "the backend of the states") {
		t.Errorf("%v, after %q", err, reasons)
	}
}

// A backend gets the state at most every 20 seconds, so it lacks what terraform has created just before a kill.
func TestI16ResourcesOutsideTheStateAreNamed(t *testing.T) {
	soak.Only(t)
	const kill = "kill -9 $PPID"
	for name, c := range map[string]struct {
		command    string
		movesLease bool
		want       string
	}{
		"killed":                  {kill, false, "terraform_data.second"},
		"killed, on another node": {kill, true, "terraform_data.first, terraform_data.second"},
		"failed, on another node": {"false", true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, backend := flakyBackend(t)
			if c.movesLease {
				delete(backend["backend"].(map[string]string), "use_lockfile") // an operator has to remove such a lock
			}
			d := open(t, t.TempDir(), backend)
			s := spec(t, d, "chain", "w-1")
			s.Config = json.RawMessage(`{"inputs": {"command": "` + c.command + `"}}`)
			if i, err := d.Create(t.Context(), s); err != nil || i.State != sdk.StateExited {
				t.Fatalf("%+v, %v", i, err)
			}
			if c.movesLease {
				d = open(t, t.TempDir(), backend)
			}

			if c.want != "" {
				message := ""
				for range 2 { // a repeated call must not forget them
					message = fmt.Sprint(d.Destroy(t.Context(), s.ID, 0))
					if !strings.Contains(message, c.want) || !strings.Contains(message, "terraform_data.first") {
						t.Fatalf("Destroy: %s", message)
					}
				}
				t.Log(message)
				_, file, _ := strings.Cut(message, "touch ")
				must(t, os.WriteFile(file, nil, 0o600))
			}
			must(t, d.Destroy(t.Context(), s.ID, 0))
		})
	}
}

func TestAnInterruptIsNoKill(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	d, file := open(t, t.TempDir(), nil), t.TempDir()+"/started"
	s := spec(t, d, "chain", "w-1")
	s.Config = json.RawMessage(`{"inputs": {"command": "echo yes > ` + file + `; exec sleep 600"}}`)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { _, _ = d.Create(ctx, s) }() // it is cancelled
	waittest.Until(t, "the second resource", func() bool { return content(file) == "yes\n" })
	cancel()
	must(t, d.Destroy(t.Context(), s.ID, 0))
}
