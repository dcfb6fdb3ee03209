// Package apitest runs the API over an in-memory store, for tests of the API and of what calls it.
package apitest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/tasks"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/downloads"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Version is the version that the server reports.
const Version = "9.9.9"

// Fixture is the API over an in-memory store, reached through the real client.
type Fixture struct {
	*client.Client
	Store *coretest.Store
	State *state.State
	Ops   *Operations
	URL   string
	Trust audit.Trust // in the key that signs for the server
	// API has the parts behind the routes. A test that changes one serves them again, with ServerConfig.
	API     features.API
	DataDir string // of the engine

	lost     atomic.Pointer[time.Time] // since when there has been no leader
	measured atomic.Pointer[measure.Load]
}

// Reporter is the part of testing.TB that changing a fixture needs; scripts have one too.
type Reporter interface {
	Helper()
	Fatal(args ...any)
}

// New starts an API that ends with the test. program is a scanner, if there is one.
func New(t testing.TB, program ...string) *Fixture {
	t.Helper()
	store := coretest.NewStore()
	st := state.New(store)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := st.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("state: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	secret, public, err := audit.NewKey("test/n1")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := audit.Verifiers(public)
	if err != nil {
		t.Fatal(err)
	}
	sealer, err := secrets.New(secrets.Config{
		Node: "n1", DataDir: t.TempDir(), State: st, Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	config := deploytest.Config(st)
	config.Secrets, config.DataDir = sealer, t.TempDir()
	ops := deploy.New(config)
	f := &Fixture{
		Store: store, State: st, Ops: &Operations{Engine: ops}, DataDir: config.DataDir, Trust: audit.Trust{Keys: keys},
	}
	f.API = f.newAPI(sealer)
	set := &f.API.Features
	set.Patching = newPatching(t, st, ops, program)
	set.Policies = policies.Feature{State: st, Engine: ops, History: store, Now: time.Now}
	set.ACME = acme.Feature{State: st, Engine: ops, Now: time.Now}
	set.Backup, set.Volumes = f.newBackup(t, ops, signer, public), volumes.New(st, ops, time.Now)
	set.GitSource = gitsource.New(gitsource.Config{
		State: st, Engine: ops, Secrets: sealer, Cluster: func() string { return "test" },
		Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	set.AuditLog = auditlog.New(auditlog.Config{
		State: st, Store: store, Signer: signer, Key: public, Node: "n1", Version: Version, Wall: time.Now,
	})
	handler, err := server.New(f.ServerConfig())
	if err != nil {
		t.Fatal(err)
	}
	// As over a unix socket: an administrator, unless a token is shown.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := identity.WithCaller(r.Context(), identity.Caller{Principal: "local:test", Role: core.AccessAdmin})
		handler.ServeHTTP(w, r.WithContext(ctx))
	}))
	t.Cleanup(server.Close)
	f.URL = server.URL
	f.Client, err = client.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return f
}

// newAPI returns the parts of the API without those of features.
func (f *Fixture) newAPI(keys *secrets.Service) features.API {
	return features.API{
		Node: features.Node{
			Name: "n1", Version: Version, Origin: origin, Leader: f.leader, Waiting: func() string { return "" },
			Metrics:     http.NotFoundHandler(),
			Diagnostics: func(context.Context, io.Writer) error { return nil },
			Observe:     func(context.Context, core.Route) []core.RouteObservation { return nil },
		},
		State: f.State, Store: f.Store, Now: time.Now, Steady: time.Now,
		Problems: &problems.Finder{
			Node: "n1", Leader: f.leader, Heard: f.heard, Now: time.Now, Steady: time.Now,
			LostSecrets: keys.LostNames, CanRebalance: func() bool { return true },
			Hosts:  func(context.Context) []hosts.Report { return nil },
			Unread: func(context.Context) []core.Risk { return nil },
		},
		Engine: f.Ops, Nodes: f.Ops, Tasks: &tasks.Commands{State: f.State, Engine: f.Ops.Engine, Now: time.Now},
		Waiting: func(*state.View, string) core.Waits { return nil }, Output: logSource{}, SecretKeys: keys,
		Measured: features.Measured{Load: f.load, Query: queryMetrics, Interim: noVerdict},
	}
}

// ServerConfig returns the configuration of a server with the routes of f.API. Those of scaling give fixed decisions.
func (f *Fixture) ServerConfig() server.Config {
	routes := features.Routes(f.API)
	for _, fixed := range (scaling.API{State: f.State, Commands: scaler{f}, Now: time.Now}).Routes() {
		routes[slices.IndexFunc(routes, func(r route.Route) bool { return r.ID == fixed.ID })] = fixed
	}
	return server.Config{
		Routes: routes, State: f.State, Now: f.API.Now, Logger: hclog.NewNullLogger(),
		RecordDownload: (&downloads.Recorder{Node: "n1", State: f.State}).Record,
	}
}

// Put stores objects as control and agents would.
func (f *Fixture) Put(t Reporter, fn func(tx *state.Tx)) {
	t.Helper()
	meta := core.Meta{Principal: "controller", Verb: "test.put"}
	if _, err := f.State.Update(context.Background(), meta, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// Shop stores a service in the middle of its second rollout.
func (f *Fixture) Shop(t Reporter) {
	t.Helper()
	started := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	f.Put(t, func(tx *state.Tx) {
		state.Services.Put(tx, "shop", core.Service{
			Format: 1, Name: "shop", Count: 2, Revision: 2, Active: 1, Revisions: 2, Rollouts: 2,
		})
		for n := 1; n <= 2; n++ {
			spec := core.Spec{Env: map[string]string{"BANNER": strings.Repeat("x", n)}, Compute: core.Compute{Driver: "process"}}
			state.Revisions.Put(tx, core.RevisionID("shop", n), core.Revision{Format: 1, Service: "shop", Number: n, Spec: spec})
			state.Rollouts.Put(tx, core.RolloutID("shop", n), core.Rollout{
				Format: 1, Service: "shop", Number: n, Kind: core.RolloutDeploy, From: n - 1, To: n, Started: started,
				Phase: map[int]core.RolloutPhase{1: core.RolloutSucceeded, 2: core.RolloutVerifying}[n],
			})
		}
		for id, revision := range map[string]int{"shop-a": 1, "shop-b": 1, "shop-c": 2, "shop-d": 2} {
			state.Instances.Put(tx, id, core.Instance{
				Format: 1, ID: id, Service: "shop", Revision: revision, Node: "n1", Desired: core.DesiredRun,
			})
			status := core.InstanceStatus{
				Format: 1, ID: id, Service: "shop", Node: "n1", Phase: core.InstanceRunning, Healthy: id != "shop-d",
			}
			if id == "shop-d" {
				status.Unhealthy = "GET /healthz: 503 Service Unavailable"
			}
			state.InstanceStatuses.Put(tx, id, status)
		}
		state.Routes.Put(tx, "shop", core.Route{
			Format: 1, Name: "shop", Service: "shop", Generation: 7, Spec: core.RouteSpec{Name: "shop", Driver: "proxy"},
		})
		state.RouteStatuses.Put(tx, "shop@n1/local", core.RouteStatus{
			Format: 1, Route: "shop", Node: "n1", Target: "local", Generation: 6,
		})
		state.Nodes.Put(tx, "n1", core.Node{
			Format: 1, Name: "n1",
			Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Healthy: true}},
		})
	})
}

// Operations records its calls, and returns the configured results.
type Operations struct {
	// Engine executes the commands on environments and secrets, and checks the rights of callers before a call is
	// recorded.
	*deploy.Engine

	mu      sync.Mutex
	calls   []string
	metas   []core.Meta
	err     error
	applied *core.Applied
	plan    *core.Plan
}

// Fail makes every call fail with err; nil lets them pass again.
func (o *Operations) Fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err = err
}

// Answer sets what plans and writes are answered with; nil keeps the default.
func (o *Operations) Answer(plan *core.Plan, applied *core.Applied) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.plan, o.applied = plan, applied
}

// Calls returns the recorded calls with their metas.
func (o *Operations) Calls() ([]string, []core.Meta) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.calls), slices.Clone(o.metas)
}

func (o *Operations) call(name string, meta core.Meta) (core.Applied, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls, o.metas = append(o.calls, name), append(o.metas, meta)
	if o.applied != nil {
		return *o.applied, o.err
	}
	return core.Applied{Receipt: core.Receipt{Origin: "o", Seq: 5}, Rollouts: []string{"shop/3"}}, o.err
}

// Plan implements features.Engine.
func (o *Operations) Plan(ctx context.Context, m core.Meta, set core.Set) (core.Plan, error) {
	if err := o.Authorize(ctx, set); err != nil {
		return core.Plan{}, err
	}
	_, err := o.call("plan", m)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.plan != nil {
		return *o.plan, err
	}
	return core.Plan{Services: []core.ServicePlan{{Service: "shop", Action: core.ActionUpdate}}}, err
}

// Apply implements features.Engine.
func (o *Operations) Apply(ctx context.Context, m core.Meta, set core.Set, _ map[string]uint64) (core.Applied, error) {
	if err := o.Authorize(ctx, set); err != nil {
		return core.Applied{}, err
	}
	return o.call("apply", m)
}

// Rollback implements features.Engine.
func (o *Operations) Rollback(_ context.Context, m core.Meta, service string, _ int) (core.Applied, error) {
	return o.call("rollback "+service, m)
}

// Scale implements features.Engine.
func (o *Operations) Scale(_ context.Context, m core.Meta, service string, _ int) (core.Applied, error) {
	return o.call("scale "+service, m)
}

// Restart implements features.Engine.
func (o *Operations) Restart(_ context.Context, m core.Meta, service string) (core.Applied, error) {
	return o.call("restart "+service, m)
}

// Delete implements features.Engine.
func (o *Operations) Delete(_ context.Context, m core.Meta, service string) (core.Applied, error) {
	return o.call("delete "+service, m)
}

// Abort implements features.Engine.
func (o *Operations) Abort(_ context.Context, m core.Meta, rollout string) (core.Applied, error) {
	return o.call("abort "+rollout, m)
}

// PauseRollout implements features.Engine.
func (o *Operations) PauseRollout(_ context.Context, m core.Meta, rollout string) (core.Applied, error) {
	return o.call("pause "+rollout, m)
}

// ResumeRollout implements features.Engine.
func (o *Operations) ResumeRollout(_ context.Context, m core.Meta, rollout string) (core.Applied, error) {
	return o.call("resume "+rollout, m)
}

// PromoteRollout implements features.Engine.
func (o *Operations) PromoteRollout(_ context.Context, m core.Meta, rollout string, full bool) (core.Applied, error) {
	return o.call(fmt.Sprintf("promote %s %t", rollout, full), m)
}

// ApproveRollout implements features.Engine.
func (o *Operations) ApproveRollout(_ context.Context, m core.Meta, rollout string, reject bool) (core.Applied, error) {
	return o.call(fmt.Sprintf("approve %s %t", rollout, reject), m)
}

// ReplaceInstance implements features.Engine.
func (o *Operations) ReplaceInstance(ctx context.Context, m core.Meta, instance string) (core.Applied, error) {
	if identity.CallerOf(ctx).IsLimited() {
		if _, err := o.Engine.ReplaceInstance(ctx, m, instance); core.CodeOf(err) == core.CodeDenied {
			return core.Applied{}, err
		}
	}
	return o.call("replace "+instance, m)
}

// DrainNode implements clusterapi.NodeCommands.
func (o *Operations) DrainNode(_ context.Context, m core.Meta, node string, undo bool) (core.Applied, error) {
	if undo {
		return o.call("undrain "+node, m)
	}
	return o.call("drain "+node, m)
}

// InterruptNode implements clusterapi.NodeCommands.
func (o *Operations) InterruptNode(_ context.Context, m core.Meta, node string) (core.Applied, error) {
	return o.call("interrupt "+node, m)
}

// RemoveUnknownNode implements clusterapi.NodeCommands.
func (o *Operations) RemoveUnknownNode(_ context.Context, m core.Meta, node string) (core.Applied, error) {
	return o.call("remove unknown "+node, m)
}

// logSource has three lines for shop-a and fails for every other instance.
type logSource struct{}

func (logSource) Logs(ctx context.Context, instance string, follow bool, _ int, line func(core.LogLine) error) error {
	if instance != "shop-a" {
		return core.Errorf(core.CodeUnavailable, "the driver of %s is not available", instance)
	}
	for _, text := range []string{"one", "two", "three"} {
		if err := line(core.LogLine{Stream: "stdout", Text: text}); err != nil {
			return err
		}
	}
	if follow {
		<-ctx.Done()
	}
	return nil
}

func (logSource) Ended(context.Context, string, string) core.EndedOutputs {
	return core.EndedOutputs{Instances: []core.EndedOutput{}}
}

func (logSource) Attach(context.Context, string, <-chan core.TerminalInput, func([]byte) error) error {
	return core.Errorf(core.CodeUnsupported, "this node has no sessions")
}

func noVerdict(context.Context, string) (core.Verdict, error) {
	return core.Verdict{}, core.Errorf(core.CodeUnavailable, "this node has no measurements")
}

func origin() string { return "test/0000000000000000/1" }

// Search implements deployapi.Output. The nodes keep nothing.
func (logSource) Search(_ context.Context, _ core.LogSearch, entry func(core.LogEntry) error) error {
	return entry(core.LogEntry{End: true})
}
