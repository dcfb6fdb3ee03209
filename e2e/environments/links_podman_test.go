package environments

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const containerCallsProcess = `service "api" {
  artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  rollout { bake = "0s" }
}
service "web" {
  artifact { source = %q }
  compute "docker" { command = ["0.0.0.0:${port.http}"] }
  port "http" {}
  env = { CALLS = service.api.url }
  health "http" {
    path        = "/health"
    interval    = "500ms"
    healthy_for = "200ms"
  }
  route "web" { listen = "%s:8080" }
  rollout { bake = "0s" }
}`

// TestLinksOfAnIdleEngine starts the first container of an engine, which calls a service. dockerd 20.10 does not report
// its gateway then, and Podman has no bridge yet.
func TestLinksOfAnIdleEngine(t *testing.T) {
	soak.Only(t)
	for name, start := range map[string]func(context.Context) (*dockertest.Engine, error){
		"dockerd": func(ctx context.Context) (*dockertest.Engine, error) { return dockertest.StartSparing(ctx) },
		"Podman":  func(ctx context.Context) (*dockertest.Engine, error) { return dockertest.StartPodman(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			engine, err := start(context.Background())
			dockertest.Need(t, err)
			t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
			callFromIdleEngine(t, engine)
		})
	}
}

// prepareEngine imports the program of examples/calls, and writes the configuration of a node beside the engine.
func prepareEngine(t *testing.T, engine *dockertest.Engine) (config, image string) {
	t.Helper()
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	data, err := os.ReadFile(program)
	harness.FailOn(t, err)
	image = engine.Local("instar/calls:1")
	_, err = engine.Import(t.Context(), image, []dockertest.File{{Path: "calls", Data: data, Mode: 0o755}},
		`ENTRYPOINT ["/calls"]`)
	harness.FailOn(t, err)
	config = filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "docker" "local" {
  endpoint = %q
  address  = %q
}
compute "process" "local" {}
traffic "proxy" "local" {}
`, engine.Endpoint, engine.Address), 0o600))
	return config, image
}

func callFromIdleEngine(t *testing.T, engine *dockertest.Engine) {
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	config, image := prepareEngine(t, engine)
	c := harness.StartCluster(t, node.Options{Config: config, Wrap: harness.BesideEngine(engine)}, func(string) {})
	file := filepath.Join(c.Dir, "calls.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, containerCallsProcess, program, image, engine.Address), 0o600))
	c.Must("apply", "-yes", file)
	serves := func() bool {
		_, err := harness.Visit(&http.Client{Timeout: harness.Patience}, "http://"+engine.Address+":8080")
		return err == nil
	}
	c.Await("web calls api", serves)

	// Like a reboot: the container, the bridge of Podman and the data plane of the links are gone when instard starts.
	harness.FailOn(t, c.Node.Stop(t.Context()))
	killBeside(t, engine, "instar-traffic-proxy")
	harness.FailOn(t, engine.RemoveContainers(t.Context()))
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Await("web calls api after the restart", serves)
}

// killBeside kills the processes of a program in the network namespace of an engine.
func killBeside(t *testing.T, engine *dockertest.Engine, program string) {
	t.Helper()
	namespace, err := os.Stat(engine.Namespace())
	harness.FailOn(t, err)
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	killed := 0
	for _, process := range processes {
		exe, _ := os.Readlink(process + "/exe") // it may have ended
		if in, err := os.Stat(process + "/ns/net"); err == nil && os.SameFile(in, namespace) &&
			filepath.Base(exe) == program {
			pid, _ := strconv.Atoi(filepath.Base(process))
			harness.FailOn(t, syscall.Kill(pid, syscall.SIGKILL))
			killed++
		}
	}
	if killed == 0 {
		t.Fatalf("%s does not run", program)
	}
}
