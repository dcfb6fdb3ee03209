package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
)

// TestSingleRunsOnce replaces the only instance of a service in every possible way, under load and while the daemon is
// killed. No request fails, and two processes never run at the same time.
func TestSingleRunsOnce(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	file := filepath.Join(c.Dir, "single.hcl")
	text := `variable "greeting" { default = "hello" }
service "shop" {
  instances = "single"
  artifact { source = "` + harness.Built.Hello + `" }
  compute "process" { command = ["./announce", "` + c.Births.URL + `", "./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = var.greeting }
  health "http" { timeout = "5s" }
  route "hello" { listen = "` + c.Listen + `" }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)

	stop := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() { // checks the real processes, independently of instard and its drivers
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			if alive := c.Births.Alive(); len(alive) > 1 {
				t.Errorf("at the same time run %v", alive)
				return
			}
			select {
			case <-stop:
				return
			case <-tick.C:
			}
		}
	})
	customers, err := load.Start(t.Context(), load.Config{
		Target: c.Listen, Timeout: harness.Patience, Requests: 100_000,
		Streams: []load.Stream{
			{Kind: load.KeepAlive, Rate: 40, Users: 8, Path: "/"}, {Kind: load.Fresh, Rate: 20, Path: "/"},
		},
	})
	harness.FailOn(t, err)
	c.Must("apply", "-yes", file, "-var", "greeting=good morning")
	c.Must("service", "restart", "shop", "-wait")
	if code, out := c.Instar("service", "scale", "shop", "2"); code == 0 ||
		!strings.Contains(out, "only one instance may run at a time") {
		t.Errorf("scaled to 2: %d\n%s", code, out)
	}
	if _, err := c.Node.API.Rollback(t.Context(), client.Write{}, "shop", 0); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, c.Node.Kill())
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Await("the rollback ends", func() bool { return c.Rollout().Phase.Over() })
	if r := c.Rollout(); r.Phase != core.RolloutSucceeded || r.To != 1 {
		t.Errorf("the rollback is %s: %+v", r.Phase, r.Failure)
	}
	result := customers.Stop()
	for _, line := range result.Failures(10) {
		t.Errorf("failed: %s", line)
	}
	t.Logf("%d requests, %d failed", len(result.Records), result.Failed())
	close(stop)
	watch.Wait()
	if n := len(c.Births.Counts()); n != 4 {
		t.Errorf("%d instances were made, want 4", n)
	}
}
