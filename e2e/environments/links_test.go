package environments

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// callers sends requests to a service until stopped, over connections that stay open. stop returns how many succeeded
// and which failed. dial may be nil.
func callers(
	t *testing.T, dial func(ctx context.Context, network, address string) (net.Conn, error), addresses ...string,
) (count func() int64, stop func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	var served atomic.Int64
	var mu sync.Mutex
	var failed []string
	for _, address := range addresses {
		for range 2 {
			group.Go(func() {
				visitor := &http.Client{Timeout: harness.Patience, Transport: &http.Transport{DialContext: dial}}
				defer visitor.CloseIdleConnections()
				for ctx.Err() == nil {
					text, err := harness.Visit(visitor, "http://"+address)
					if err == nil && strings.Contains(text, "calls api, revision") {
						served.Add(1)
						continue
					}
					mu.Lock()
					failed = append(failed, fmt.Sprintf("%s: %q, %v", address, text, err))
					mu.Unlock()
				}
			})
		}
	}
	stop = sync.OnceValue(func() []string {
		cancel()
		group.Wait()
		return failed
	})
	t.Cleanup(func() { stop() })
	return served.Load, stop
}

// noneFailed fails the test if a request failed (I8).
func noneFailed(t *testing.T, served int64, failed []string) {
	t.Helper()
	for i, line := range failed {
		if i < 10 {
			t.Errorf("I8: failed: %s", line)
		}
	}
	t.Logf("%d requests, %d failed", served, len(failed))
	if served == 0 {
		t.Error("no request was sent")
	}
}

// TestI8Calls replaces a service that another one calls, rolls it back, scales it, and kills instard and the compute
// driver. No request fails.
func TestI8Calls(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	apply := func(variables ...string) []string {
		args := []string{
			"apply", "-yes", filepath.Join(harness.Built.Repository, "examples/calls/calls.hcl"), "-var", "artifact=" + program,
			"-var", "listen=" + c.Listen,
		}
		for _, v := range variables {
			args = append(args, "-var", v)
		}
		return args
	}
	c.Must(apply()...)
	count, stop := callers(t, nil, c.Listen)
	more := func(what string) {
		t.Helper()
		before := count()
		c.Await("100 requests after "+what, func() bool { return count() > before+100 })
	}
	more("the start")
	c.Must(apply("api_version=2")...)
	more("the upgrade")
	c.Must("rollback", "api")
	more("the rollback")
	c.Must("service", "scale", "api", "3")
	c.Must("service", "scale", "api", "1")
	more("scaling")
	c.Crash("the switch", harness.Enters(core.RolloutSwitching),
		append(apply("api_version=3", "api_count=1"), "-detach")...)
	more("the crash of instard")
	harness.FailOn(t, syscall.Kill(c.DriverPid("compute_process_local"), syscall.SIGKILL))
	c.Must(apply("api_version=4", "api_count=1")...)
	more("the crash of the compute driver")
	failed := stop()
	noneFailed(t, count(), failed)

	if code, out := c.Instar("service", "delete", "api", "-yes"); code == 0 ||
		!strings.Contains(out, `service "web" uses the address of service "api"`) {
		t.Errorf("deleting a called service: exit code %d\n%s", code, out)
	}
	c.Must("service", "delete", "web", "-yes")
	c.Must("service", "delete", "api", "-yes")
}

// TestI8CallsBetweenNodes drains and restarts nodes on which callers and called instances run. No request fails.
func TestI8CallsBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	must := func(at int, args ...string) {
		t.Helper()
		if out, err := m.Nodes[at].CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	apply := func(at int, version string) {
		t.Helper()
		must(at, "apply", "-yes", filepath.Join(harness.Built.Repository, "examples/calls/calls.hcl"),
			"-var", "artifact="+program, "-var", "listen=:8080", "-var", "api_version="+version)
	}
	apply(0, "1")
	count, stop := callers(t, m.Dial, m.Addresses()...)
	for i, name := range m.Names {
		must((i+1)%len(m.Nodes), "node", "drain", name, "-wait")
		apply((i+1)%len(m.Nodes), fmt.Sprint("drained-", i))
		must((i+1)%len(m.Nodes), "node", "drain", name, "-undo")
		harness.FailOn(t, m.Nodes[i].Kill())
		harness.FailOn(t, m.Nodes[i].StartAgain(ctx))
		harness.FailOn(t, m.Nodes[i].AwaitReady(ctx))
		must(i, "rollback", "api")
	}
	failed := stop()
	noneFailed(t, count(), failed)
}

// Two services that call each other start on an empty machine after a restore. Neither waits for the other one.
func TestCallersOfEachOtherAreRestored(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	const service = `service %q {
  artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/health"
    interval    = "500ms"
    healthy_for = "200ms"
  }
  rollout {
    bake              = "1s"
    progress_deadline = "1h"
  }
  %s
}
`
	file, snapshot := filepath.Join(c.Dir, "calls.hcl"), filepath.Join(c.Dir, "one.instar")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, service+service,
		"web", program, fmt.Sprintf("env = { CALLS = service.api.url }\n  route \"web\" { listen = %q }", c.Listen),
		"api", program, "env = { CALLBACK = service.web.url }"), 0o600))
	c.Must("apply", "-yes", file)
	c.Saved(snapshot, "-artifacts")
	harness.FailOn(t, c.Node.Teardown(t.Context()))
	harness.FailOn(t, os.RemoveAll(filepath.Join(c.Dir, "d")))

	c.Restore(snapshot, "-rebuild")
	c.Await("web calls api", func() bool {
		text, err := harness.Visit(&http.Client{Timeout: harness.Patience}, "http://"+c.Listen)
		return err == nil && strings.Contains(text, "calls api, revision")
	})
}

// TestCallWakesService calls a service that has scaled to zero. The call waits for its first instance.
func TestCallWakesService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	callSleeper(t, "")
}

// TestCallWakesServiceOfEnvironment does the same with a call that leads to one revision.
func TestCallWakesServiceOfEnvironment(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	callSleeper(t, `environment "shop" { services = ["web", "api"] }`)
}

// callSleeper applies two services and more declarations, and sends a request when the called service has no instance.
func callSleeper(t *testing.T, more string) {
	t.Helper()
	c := harness.NewCluster(t)
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	file := filepath.Join(c.Dir, "sleeper.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "api" {
  artifact { source = %[1]q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/health"
    interval    = "500ms"
    healthy_for = "200ms"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
  scale {
    min = 0
    max = 1
    target "requests" { value = 50 }
    in { window = "1s" }
  }
}
service "web" {
  artifact { source = %[1]q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { CALLS = service.api.url }
  health "http" { path = "/health" }
  route "web" { listen = %[2]q }
  rollout { bake = "0s" }
}
%[3]s`, program, c.Listen, more), 0o600))
	c.Must("apply", "-yes", file)
	c.Await("api has no instance", func() bool {
		view, err := c.Node.API.Service(c.Context(), "api", 0)
		harness.FailOn(t, err)
		return view.Service.Count == 0
	})
	visitor := &http.Client{Timeout: harness.Patience}
	defer visitor.CloseIdleConnections()
	if text, err := harness.Visit(visitor, "http://"+c.Listen); err != nil ||
		!strings.Contains(text, "calls api, revision 1") {
		t.Errorf("the call gets %q, %v", text, err)
	}
}

// TestCallsOfContainers calls from one container another one, through the node.
func TestCallsOfContainers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.Start(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	data, err := os.ReadFile(program)
	harness.FailOn(t, err)
	_, err = engine.Import(t.Context(), "instar/calls:1", []dockertest.File{{Path: "calls", Data: data, Mode: 0o755}},
		`ENTRYPOINT ["/calls"]`)
	harness.FailOn(t, err)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "docker" "local" {
  endpoint     = %q
  address      = %q
  node_address = %q
}
traffic "proxy" "local" {}
`, engine.Endpoint, engine.Address, engine.Gateway), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	file := filepath.Join(c.Dir, "containers.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "api" {
  artifact { source = "instar/calls:1" }
  compute "docker" { command = ["0.0.0.0:${port.http}"] }
  port "http" {}
  health "http" { path = "/health" }
  rollout { bake = "0s" }
}
service "web" {
  artifact { source = "instar/calls:1" }
  compute "docker" { command = ["0.0.0.0:${port.http}"] }
  port "http" {}
  env = { CALLS = service.api.url }
  health "http" { path = "/health" }
  route "web" { listen = %q }
  rollout { bake = "0s" }
}`, c.Listen), 0o600))
	c.Must("apply", "-yes", file)
	visitor := &http.Client{Timeout: harness.Patience}
	defer visitor.CloseIdleConnections()
	if text, err := harness.Visit(visitor, "http://"+c.Listen); err != nil ||
		!strings.Contains(text, "calls api, revision 1") {
		t.Errorf("the call gets %q, %v", text, err)
	}
}
