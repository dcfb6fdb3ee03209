package guides

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestScriptDriver: a driver in JavaScript passes the conformance suite and runs a service. The daemon and the driver
// find the instances again after their restarts.
func TestScriptDriver(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	binary, app := scriptDriver(t)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, []byte(fmt.Sprintf(scriptConfig, filepath.Dir(binary))), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(dataDir string) {
		harness.FailOn(t, node.Lock(t.Context(), harness.Built.Bin, dataDir, binary))
	})
	if out := c.Must("driver", "docs", "script"); !strings.Contains(out, "interpreter") ||
		!strings.Contains(out, "list(string)") {
		t.Errorf("driver docs does not document it:\n%s", out)
	}
	apply := func(greeting string) (code int, out string) {
		spec := filepath.Join(t.TempDir(), "greeter.hcl")
		harness.FailOn(t, os.WriteFile(spec, []byte(fmt.Sprintf(scriptSpec, app, greeting, c.Listen)), 0o600))
		return c.Instar("apply", "-yes", spec)
	}
	page := func(want string) {
		t.Helper()
		if got := harness.Fetch(t, "http://"+c.Listen+"/"); got != want {
			t.Errorf("the page shows %q, want %q", got, want)
		}
	}
	if code, out := apply("good morning"); code != 0 {
		t.Fatalf("apply: exit code %d\n%s", code, out)
	}
	page("good morning from revision 1\n")
	if code, out := apply("good evening"); code != 0 {
		t.Fatalf("apply: exit code %d\n%s", code, out)
	}
	page("good evening from revision 2\n")
	before := c.Running("greeter")

	harness.FailOn(t, c.Node.Kill())
	page("good evening from revision 2\n")
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Unchanged("greeter", before)

	c.KillDriver("script")
	page("good evening from revision 2\n")
	c.Unchanged("greeter", before)
	if out := c.Must("logs", "greeter"); !strings.Contains(out, "listening") {
		t.Errorf("the logs do not have what the instances print:\n%s", out)
	}
	changeByHand(c, before)
	c.Must("service", "delete", "-yes", "greeter")
}

// changeByHand changes the script of an instance, and waits until the instance is replaced. It restarts the driver,
// because the daemon then compares the instances immediately. Otherwise it does so every five minutes.
func changeByHand(c *harness.Cluster, before map[string]string) {
	c.Helper()
	scripts, err := filepath.Glob(filepath.Join(c.Node.DataDir(), "drivers", "targets", "compute_script_local", "state",
		"instances", "*", "script.mjs"))
	if err != nil || len(scripts) != len(before) {
		c.Fatalf("the scripts of %d instances: %v, %v", len(before), scripts, err)
	}
	harness.FailOn(c.T, os.WriteFile(scripts[0], []byte("// not what was deployed\n"), 0o600))
	c.KillDriver("script")
	c.Await("the instance that was changed by hand is replaced", func() bool {
		now, same := c.Running("greeter"), 0
		for id := range now {
			if _, ok := before[id]; ok {
				same++
			}
		}
		return len(now) == len(before) && same == len(before)-1
	})
}

const scriptConfig = `
cluster     = "scripts"
plugin_dirs = [%q]
node { name = "n1" }
compute "script" "local" { interpreter = ["node"] }
traffic "proxy" "local" {}
`

const scriptSpec = `
service "greeter" {
  count = 2
  artifact { source = %q }
  compute "script" { args = ["serve"] }
  env = { GREETING = %q }
  port "http" {}
  health "http" {
    path        = "/"
    interval    = "200ms"
    healthy_for = "400ms"
  }
  route "greeter" { listen = %q }
  rollout { bake = "0s" }
}
`
