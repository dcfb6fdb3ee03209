package docker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/sdktest/mutant"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	needEngine(t)
	conforms(t, quiet, nil, func(_ sdktest.T, d *docker.Driver) sdk.Compute { return d })
}

func TestConformanceOverGRPC(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	needEngine(t)
	conforms(t, quiet, ofTheEngine, func(t sdktest.T, d *docker.Driver) sdk.Compute { return sdktest.ServeCompute(t, d) })
}

func TestConformanceOfTheNewestEngine(t *testing.T) {
	soak.Only(t)
	conforms(t, startNewest(t, "--iptables=false"), nil, func(_ sdktest.T, d *docker.Driver) sdk.Compute { return d })
}

// ofTheEngine are checks that create containers and do not depend on gRPC. They run only in process. The other checks,
// such as those of errors, streams and cancellations, also run over gRPC.
var ofTheEngine = []string{
	"create/concurrent-ids", "create/destroyed-id", "create/exited", "create/racing-destroy", "create/same-id-once",
	"destroy/concurrent", "destroy/exited", "destroy/leaves-no-data", "destroy/leaves-nothing", "destroy/leaves-others",
	"destroy/stubborn", "configure/leaves-instances", "fingerprint/stable", "limits/ids", "list/beside-changes",
	"list/by-cluster", "list/complete-after-restart", "list/other-cluster", "mount/stays-inside", "prune/keeps-used",
}

// inTime is a check with a time limit that includes work of the engine. So no other check runs at the same time.
const inTime = "watch/exit"

// conforms runs the suite without the given checks. Several checks run concurrently, each with its own driver and
// cluster, because most of the time is spent in the engine.
func conforms(t *testing.T, e *dockertest.Engine, without []string, wrap func(sdktest.T, *docker.Driver) sdk.Compute) {
	t.Helper()
	checks := sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
		f := fixture(t, e, wrap)
		if strings.HasSuffix(t.Name(), "versions/listed") {
			t.Skipf("not run: it would ask Docker Hub; the test of evidence runs it with a registry of its own")
		}
		f.Rounds = 1
		return f
	})
	for _, name := range append(without, inTime) {
		if !slices.ContainsFunc(checks, func(c sdktest.Check) bool { return c.Name == name }) {
			t.Errorf("the suite has no check %s", name)
		}
	}
	for _, c := range checks {
		if slices.Contains(without, c.Name) {
			continue
		}
		t.Run(c.Name, func(t *testing.T) {
			if c.Name != inTime {
				t.Parallel()
			}
			defer func() {
				if t.Failed() {
					t.Logf("the contract: %s", c.Promise)
				}
			}()
			c.Run(t)
		})
	}
}

// needEngine skips a test if the user cannot run an engine, because dockerd needs root.
func needEngine(t *testing.T) {
	t.Helper()
	if engine == nil {
		dockertest.Need(t, dockertest.ErrNotRoot)
	}
}

// targetOf returns the configuration of a target at an engine.
func targetOf(e *dockertest.Engine, more string) json.RawMessage {
	return targetAt(e.Endpoint, e.Address, more)
}

func targetAt(endpoint, address, more string) json.RawMessage {
	return json.RawMessage(fmt.Sprintf(`{"endpoint": %q, "address": %q%s}`, endpoint, address, more))
}

// fixture returns a fixture with its own state directory and cluster. wrap may put gRPC between the suite and the
// driver.
func fixture(
	t sdktest.T, e *dockertest.Engine, wrap func(sdktest.T, *docker.Driver) sdk.Compute,
) sdktest.ComputeFixture {
	dir := t.TempDir()
	req := sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "conformance-" + dir, Generation: 2, StateDir: dir, Config: targetOf(e, ""),
	}
	var current *docker.Driver
	fresh := func(t sdktest.T) sdk.Compute {
		if current != nil {
			if err := current.Close(context.Background()); err != nil {
				t.Fatalf("Close: %v", err)
			}
		}
		current = docker.New()
		return wrap(t, current)
	}
	open := func(t sdktest.T) sdk.Compute {
		d := fresh(t)
		if err := d.Configure(context.Background(), req); err != nil {
			t.Fatalf("Configure: %v", err)
		}
		return d
	}
	driver := open(t)
	t.Cleanup(func() {
		if err := current.Close(context.Background()); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	//nolint:lll // the lines are data
	return sdktest.ComputeFixture{
		Driver: driver, Configure: req, Reopen: open, Unconfigured: fresh, Mounts: true,
		Other:    func(t sdktest.T) (sdk.Compute, sdk.ConfigureRequest) { return neighbour(t, e, wrap) },
		Holds:    func(t sdktest.T) []string { return containersOf(t, e, req.Cluster) },
		Artifact: sdk.Artifact{Source: e.Local(image)},
		Gone:     sdk.Artifact{Source: "sha256:" + fmt.Sprintf("%064d", 0)},
		Config:   json.RawMessage(`{"command": ["sh", "-c", "trap 'exit 0' TERM; sleep 3600 & wait"]}`),
		Exits:    json.RawMessage(`{"command": ["sh", "-c", "exit 3"]}`),
		Talks: json.RawMessage(`{"command": ["sh", "-c",
			"for n in 1 2 3 4 5; do echo out $n; done; echo err 1 >&2; trap 'exit 0' TERM; sleep 3600 & wait"]}`),
		Fails:      json.RawMessage(`{"command": ["/no-such-program"]}`),
		Stubborn:   json.RawMessage(`{"command": ["sh", "-c", "trap '' TERM; echo stubborn; while :; do sleep 1; done"]}`),
		ShowsHosts: json.RawMessage(`{"command": ["sh", "-c", "cat /etc/hosts; trap 'exit 0' TERM; sleep 3600 & wait"]}`),
		Shows: json.RawMessage(`{"command": ["sh", "-c",
			"printf '%s\\n' \"$CONFORMANCE\"; if test -e /conformance/data.txt; then cat /conformance/data.txt; fi; unset CONFORMANCE; trap 'exit 0' TERM; sleep 3600 & wait"]}`),
		Shell: json.RawMessage(`{"command": ["/bin/sh", "-c", "eval \"$CONFORMANCE\""]}`),
		Ports: []sdk.Port{{Name: "http"}, {Name: "admin-api"}},
	}
}

// neighbour returns a driver for another cluster at the same engine.
func neighbour(
	t sdktest.T, e *dockertest.Engine, wrap func(sdktest.T, *docker.Driver) sdk.Compute,
) (sdk.Compute, sdk.ConfigureRequest) {
	dir := t.TempDir()
	req := sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "neighbour-" + dir, Generation: 2, StateDir: dir, Config: targetOf(e, ""),
	}
	d := docker.New()
	other := wrap(t, d)
	if err := other.Configure(context.Background(), req); err != nil {
		t.Fatalf("Configure: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Close(context.Background()); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return other, req
}

// containersOf asks the engine for the containers of a cluster, in any state.
func containersOf(t sdktest.T, e *dockertest.Engine, cluster string) []string {
	list, err := e.API.ContainerList(context.Background(), client.ContainerListOptions{
		All: true, Filters: client.Filters{}.Add("label", "instar.cluster="+cluster),
	})
	if err != nil {
		t.Fatalf("list containers: %v", err)
	}
	var names []string
	for _, c := range list.Items {
		names = append(names, c.Names[0])
	}
	return names
}

func TestTheSuiteSeesEachField(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	mutant.Prove(t, "docker", func(fault *mutant.Fault) []sdktest.Check {
		return sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
			f := fixture(t, quiet, func(t sdktest.T, d *docker.Driver) sdk.Compute {
				return mutant.Serve[sdk.Compute](t, fault, d)
			})
			fault.Hurry(&f.Harness, 5*time.Second)
			return f
		})
	})
}

// TestEndurance runs the checks that wait long, side by side.
func TestEndurance(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	t.Parallel()
	long := []string{"destroy/signal", "destroy/no-grace", "terminal/grace", "terminal/unattended"}
	var group sync.WaitGroup
	defer group.Wait()
	for _, check := range sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
		f := fixture(t, quiet, func(_ sdktest.T, d *docker.Driver) sdk.Compute { return d })
		f.Endurance = 32 * time.Second
		return f
	}) {
		if slices.Contains(long, check.Name) {
			group.Go(func() { t.Run(check.Name, func(t *testing.T) { check.Run(t) }) })
		}
	}
}
