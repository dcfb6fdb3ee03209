package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// buildCalls builds the program of examples/calls, once for all tests.
var buildCalls = sync.OnceValues(func() (string, error) {
	program := filepath.Join(filepath.Dir(built.bin), "calls", "calls")
	build := exec.CommandContext(context.Background(), "go", "build", "-trimpath", "-o", program, "./examples/calls")
	build.Dir, build.Env = built.repository, append(os.Environ(), "CGO_ENABLED=0") // containers have no C library
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build examples/calls: %w\n%s", err, out)
	}
	return program, nil
})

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
				visitor := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial}}
				defer visitor.CloseIdleConnections()
				for ctx.Err() == nil {
					text, err := visit(visitor, "http://"+address)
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

func visit(visitor *http.Client, url string) (string, error) {
	res, err := visitor.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }() // it was read
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s", res.Status)
	}
	return string(body), err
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
	c := newCluster(t)
	program, err := buildCalls()
	failOn(t, err)
	apply := func(variables ...string) []string {
		args := []string{
			"apply", "-yes", filepath.Join(built.repository, "examples/calls/calls.hcl"), "-var", "artifact=" + program,
			"-var", "listen=" + c.listen,
		}
		for _, v := range variables {
			args = append(args, "-var", v)
		}
		return args
	}
	c.must(apply()...)
	count, stop := callers(t, nil, c.listen)
	more := func(what string) {
		t.Helper()
		before := count()
		c.await("100 requests after "+what, func() bool { return count() > before+100 })
	}
	more("the start")
	c.must(apply("api_version=2")...)
	more("the upgrade")
	c.must("rollback", "api")
	more("the rollback")
	c.must("service", "scale", "api", "3")
	c.must("service", "scale", "api", "1")
	more("scaling")
	c.crash("the switch", enters(core.RolloutSwitching), append(apply("api_version=3", "api_count=1"), "-detach")...)
	more("the crash of instard")
	failOn(t, syscall.Kill(c.driverPid("compute_process_local"), syscall.SIGKILL))
	c.must(apply("api_version=4", "api_count=1")...)
	more("the crash of the compute driver")
	failed := stop()
	noneFailed(t, count(), failed)

	if code, out := c.instar("service", "delete", "api", "-yes"); code == 0 ||
		!strings.Contains(out, `service "web" uses the address of service "api"`) {
		t.Errorf("deleting a called service: exit code %d\n%s", code, out)
	}
	c.must("service", "delete", "web", "-yes")
	c.must("service", "delete", "api", "-yes")
}

// TestI8CallsBetweenNodes drains and restarts nodes on which callers and called instances run. No request fails.
func TestI8CallsBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := newMembers(t)
	program, err := buildCalls()
	failOn(t, err)
	must := func(at int, args ...string) {
		t.Helper()
		if out, err := m.Nodes[at].CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	apply := func(at int, version string) {
		t.Helper()
		must(at, "apply", "-yes", filepath.Join(built.repository, "examples/calls/calls.hcl"),
			"-var", "artifact="+program, "-var", "listen=:8080", "-var", "api_version="+version)
	}
	apply(0, "1")
	count, stop := callers(t, m.dial, m.addresses()...)
	for i, name := range m.Names {
		must((i+1)%len(m.Nodes), "node", "drain", name, "-wait")
		apply((i+1)%len(m.Nodes), fmt.Sprint("drained-", i))
		must((i+1)%len(m.Nodes), "node", "drain", name, "-undo")
		failOn(t, m.Nodes[i].Kill())
		failOn(t, m.Nodes[i].StartAgain(ctx))
		failOn(t, m.Nodes[i].AwaitReady(ctx))
		must(i, "rollback", "api")
	}
	failed := stop()
	noneFailed(t, count(), failed)
}

// Two services that call each other start on an empty machine after a restore. Neither waits for the other one.
func TestCallersOfEachOtherAreRestored(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	program, err := buildCalls()
	failOn(t, err)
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
	file, snapshot := filepath.Join(c.dir, "calls.hcl"), filepath.Join(c.dir, "one.instar")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, service+service,
		"web", program, fmt.Sprintf("env = { CALLS = service.api.url }\n  route \"web\" { listen = %q }", c.listen),
		"api", program, "env = { CALLBACK = service.web.url }"), 0o600))
	c.must("apply", "-yes", file)
	c.saved(snapshot, "-artifacts")
	failOn(t, c.node.Teardown(t.Context()))
	failOn(t, os.RemoveAll(filepath.Join(c.dir, "d")))

	c.restore(snapshot, "-rebuild")
	c.await("web calls api", func() bool {
		text, err := visit(&http.Client{Timeout: patience}, "http://"+c.listen)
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
	c := newCluster(t)
	program, err := buildCalls()
	failOn(t, err)
	file := filepath.Join(c.dir, "sleeper.hcl")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "api" {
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
%[3]s`, program, c.listen, more), 0o600))
	c.must("apply", "-yes", file)
	c.await("api has no instance", func() bool {
		view, err := c.node.API.Service(c.Context(), "api", 0)
		failOn(t, err)
		return view.Service.Count == 0
	})
	visitor := &http.Client{Timeout: patience}
	defer visitor.CloseIdleConnections()
	if text, err := visit(visitor, "http://"+c.listen); err != nil || !strings.Contains(text, "calls api, revision 1") {
		t.Errorf("the call gets %q, %v", text, err)
	}
}

// TestCallsOfContainers calls from one container another one, through the node.
func TestCallsOfContainers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.Start(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { failOn(t, engine.Stop()) })
	program, err := buildCalls()
	failOn(t, err)
	data, err := os.ReadFile(program)
	failOn(t, err)
	_, err = engine.Import(t.Context(), "instar/calls:1", []dockertest.File{{Path: "calls", Data: data, Mode: 0o755}},
		`ENTRYPOINT ["/calls"]`)
	failOn(t, err)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	failOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "docker" "local" {
  endpoint     = %q
  address      = %q
  node_address = %q
}
traffic "proxy" "local" {}
`, engine.Endpoint, engine.Address, engine.Gateway), 0o600))
	c := startCluster(t, node.Options{Config: config}, func(string) {})
	file := filepath.Join(c.dir, "containers.hcl")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "api" {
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
}`, c.listen), 0o600))
	c.must("apply", "-yes", file)
	visitor := &http.Client{Timeout: patience}
	defer visitor.CloseIdleConnections()
	if text, err := visit(visitor, "http://"+c.listen); err != nil || !strings.Contains(text, "calls api, revision 1") {
		t.Errorf("the call gets %q, %v", text, err)
	}
}
