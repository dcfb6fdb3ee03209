package process_test

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/process"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/sdktest/mutant"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	sdktest.Compute(t, func(t sdktest.T) sdktest.ComputeFixture {
		return fixture(t, func(_ sdktest.T, d *process.Driver) sdk.Compute { return d })
	})
}

// TestConformance interrupts calls at several times. gRPC does not change these, so one interruption is enough here to
// test a cancellation over gRPC.
func TestConformanceOverGRPC(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	sdktest.Compute(t, func(t sdktest.T) sdktest.ComputeFixture {
		f := fixture(t, func(t sdktest.T, d *process.Driver) sdk.Compute { return sdktest.ServeCompute(t, d) })
		f.Rounds = 1
		return f
	})
}

// fixture returns a fixture with its own state directory. wrap may put gRPC between the suite and the driver.
func fixture(t sdktest.T, wrap func(sdktest.T, *process.Driver) sdk.Compute) sdktest.ComputeFixture {
	req := sdk.ConfigureRequest{Target: "local", Node: "n1", Cluster: "conformance", Generation: 2, StateDir: t.TempDir()}
	var current *process.Driver
	fresh := func(t sdktest.T) sdk.Compute {
		if current != nil {
			if err := current.Close(context.Background()); err != nil {
				t.Fatalf("Close: %v", err)
			}
		}
		current = process.New()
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
	source := filepath.Join(t.TempDir(), "artifact")
	if err := os.Mkdir(source, 0o755); err != nil {
		t.Fatalf("%v", err)
	}
	script := "#!/bin/sh\nexec sleep 3600\n"
	signed := source + "-signed"
	for name, data := range map[string]string{
		filepath.Join(source, "run"): script, signed: script, signed + ".sig": "c2lnbmVk\n", signed + ".sigstore.json": "{}",
	} {
		if err := os.WriteFile(name, []byte(data), 0o755); err != nil {
			t.Fatalf("%v", err)
		}
	}
	var showsHosts json.RawMessage
	if os.Geteuid() == 0 {
		showsHosts = json.RawMessage(`{"command": ["/bin/sh", "-c", "cat /etc/hosts; exec sleep 3600"]}`)
	}
	//nolint:lll // the lines are data
	return sdktest.ComputeFixture{
		Driver: driver, Configure: req, Reopen: open, Unconfigured: fresh, Mounts: true, ShowsHosts: showsHosts,
		Other:    func(t sdktest.T) (sdk.Compute, sdk.ConfigureRequest) { return neighbour(t, wrap) },
		Holds:    func(t sdktest.T) []string { return processesOf(t, req.StateDir) },
		Harness:  sdktest.Harness{Rounds: 2},
		Artifact: sdk.Artifact{Source: source},
		Attested: sdk.Artifact{Source: signed},
		Gone:     sdk.Artifact{Source: filepath.Join(source, "no-such-thing")},
		Config:   json.RawMessage(`{"command": ["./run"]}`),
		Exits:    json.RawMessage(`{"command": ["/bin/sh", "-c", "exit 3"]}`),
		Talks: json.RawMessage(`{"command": ["/bin/sh", "-c",
			"for n in 1 2 3 4 5; do echo out $n; done; echo err 1 >&2; exec sleep 3600"]}`),
		Fails:    json.RawMessage(`{"command": ["./no-such-program"]}`),
		Stubborn: json.RawMessage(`{"command": ["/bin/sh", "-c", "trap '' TERM; echo stubborn; while :; do sleep 1; done"]}`),
		Shows: json.RawMessage(`{"command": ["/bin/sh", "-c",
			"printf '%s\\n' \"$CONFORMANCE\"; if test -e conformance/data.txt; then cat conformance/data.txt; fi; unset CONFORMANCE; exec sleep 3600"]}`),
		Shell: json.RawMessage(`{"command": ["/bin/sh", "-c", "eval \"$CONFORMANCE\""]}`),
		Ports: []sdk.Port{{Name: "http"}, {Name: "admin-api"}},
	}
}

// neighbour returns a driver for another cluster on the same machine.
func neighbour(t sdktest.T, wrap func(sdktest.T, *process.Driver) sdk.Compute) (sdk.Compute, sdk.ConfigureRequest) {
	req := sdk.ConfigureRequest{Target: "local", Node: "n1", Cluster: "neighbour", Generation: 2, StateDir: t.TempDir()}
	d := process.New()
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

// processesOf lists the instances with running processes, from the environments in the process table.
func processesOf(t sdktest.T, dir string) []string {
	files, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		t.Fatalf("%v", err)
	}
	ids := map[string]bool{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil || !bytes.Contains(data, []byte("INSTAR_DIR="+dir)) {
			continue // it has ended, or belongs to another test
		}
		for _, variable := range strings.Split(string(data), "\x00") {
			if id, ok := strings.CutPrefix(variable, "INSTAR_INSTANCE="); ok {
				ids[id] = true
			}
		}
	}
	return slices.Collect(maps.Keys(ids))
}

func TestTheSuiteSeesEachField(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	mutant.Prove(t, "process", func(fault *mutant.Fault) []sdktest.Check {
		return sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
			f := fixture(t, func(t sdktest.T, d *process.Driver) sdk.Compute {
				return mutant.Serve[sdk.Compute](t, fault, d)
			})
			fault.Hurry(&f.Harness, 3*time.Second)
			return f
		})
	})
}

// TestEndurance runs the checks that wait long, side by side.
func TestEndurance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	long := []string{"destroy/signal", "destroy/no-grace", "terminal/grace", "terminal/unattended"}
	var group sync.WaitGroup
	defer group.Wait()
	for _, check := range sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
		f := fixture(t, func(_ sdktest.T, d *process.Driver) sdk.Compute { return d })
		f.Endurance = 32 * time.Second
		return f
	}) {
		if slices.Contains(long, check.Name) {
			group.Go(func() { t.Run(check.Name, func(t *testing.T) { check.Run(t) }) })
		}
	}
}
