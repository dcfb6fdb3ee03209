package volumes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestSingleInContainersLosesNothing upgrades and rolls back a database in a container during writes, while instard,
// dockerd and the driver are killed in each phase. No request fails, no acknowledged write is lost, and there are
// never two processes.
func TestSingleInContainersLosesNothing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	importLedger(c)
	file := filepath.Join(c.Dir, "ledger.hcl")
	text := `variable "version" { default = "0" }
service "shop" {
  artifact { source = "instar/ledger:1" }
  compute "docker" { command = [":8080", "/data/ledger"] }
  port "http" { number = 8080 }
  env = { VERSION = var.version }
  volume "data" { path = "/data" }
  health "http" {
    interval = "500ms"
    timeout  = "2s"
    failures = 20
  }
  route "shop" { listen = "` + c.Listen + `" }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
	w := &harness.Writers{URL: "http://" + c.Listen, Stop: make(chan struct{})}
	for i := range 4 {
		w.Group.Go(func() { w.Write(fmt.Sprint("w", i), i%2 == 0) })
	}

	version := 0
	next := func() []string {
		version++
		return []string{"apply", "-yes", file, "-var", fmt.Sprint("version=", version)}
	}
	replaced := func(what string) {
		t.Helper()
		c.Await("the rollout ends after "+what, func() bool { return c.Rollout().Phase.Over() })
		if r := c.Rollout(); r.Phase != core.RolloutSucceeded {
			t.Errorf("%s: rollout %s is %s: %+v", what, r.ID(), r.Phase, r.Failure)
		}
		before := w.Count()
		c.Await("writes continue after"+what, func() bool { return w.Count() > before+20 })
	}
	for _, phase := range []core.RolloutPhase{core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching} {
		c.Crash(phase.String(), harness.Enters(phase), next()...)
		replaced("instard was killed at " + phase.String())
	}
	for what, kill := range map[string]func(){
		"dockerd was killed": c.RestartEngine,
		"the driver was killed": func() {
			harness.FailOn(t, syscall.Kill(c.DriverPid("compute_docker_local"), syscall.SIGKILL))
		},
	} {
		done := c.Start(next()...)
		c.Await("the rollout verifies", func() bool {
			r := c.Rollout()
			return r.Number > version && r.Phase >= core.RolloutVerifying
		})
		kill()
		<-done
		replaced(what)
	}
	c.Must("rollback", "shop", "-to", "1")
	replaced("a rollback")
	close(w.Stop)
	w.Group.Wait()
	w.Judge(t)
	if found, err := filepath.Glob(filepath.Join(c.Node.DataDir(), "volumes/shop/data/*/ledger.twice")); err != nil ||
		len(found) > 0 {
		t.Errorf("two containers had the volume: %v %v", found, err)
	}
}

// importLedger creates an image of the ledger in the engine.
func importLedger(c *harness.DockerCluster) {
	c.Helper()
	program := filepath.Join(c.Dir, "ledger")
	build := exec.CommandContext(c.Context(), "go", "build", "-trimpath", "-o", program, "./e2e/apps/ledger")
	build.Dir, build.Env = harness.Built.Repository, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		c.Fatalf("build the ledger: %v\n%s", err, out)
	}
	data, err := os.ReadFile(program)
	harness.FailOn(c.T, err)
	if _, err := c.Engine.Import(c.Context(), "instar/ledger:1",
		[]dockertest.File{{Path: "ledger", Data: data, Mode: 0o755}}, `ENTRYPOINT ["/ledger"]`); err != nil {
		c.Fatal(err)
	}
}
