package guides

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// generated is a driver from `instar driver new`, built outside of the repository.
type generated struct {
	module, binary, program string
}

// generateDriver creates a compute driver with the command, and builds it and its test program.
func generateDriver(t *testing.T) generated {
	t.Helper()
	parent := t.TempDir()
	g := generated{module: filepath.Join(parent, "driver")}
	g.binary, g.program = filepath.Join(g.module, "build", "instar-compute-acme"), filepath.Join(g.module,
		"build", "program")
	run := func(dir, program string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		cmd.Env = vendorEnv()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
		}
	}
	run(parent, filepath.Join(harness.Built.Bin, "instar"), "driver", "new", "acme", "-kind", "compute",
		"-dir", "driver", "-sdk", filepath.Join(harness.Built.Repository, "sdk"))
	run(g.module, "go", "build", "-o", g.binary, ".")
	run(g.module, "go", "build", "-o", g.program, "./testdata/program")
	return g
}

// TestVendorKit installs a driver from `driver new` while instard runs. It runs a service, and keeps working after
// restarts and an upgrade. It can be removed only when it is not in use.
func TestVendorKit(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	g := generateDriver(t)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	configure := func(target string) {
		harness.FailOn(t, os.WriteFile(config, []byte(kitConfig+target), 0o600))
	}
	configure("")
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	data := "-data-dir=" + c.Node.DataDir()

	if out := c.Must("driver", "install", g.binary, data); !strings.Contains(out,
		"installed compute driver acme, version 0.1.0") {
		t.Errorf("driver install says\n%s", out)
	}
	awaitCommand(c, "instard has found the installed driver", func() bool {
		return strings.Contains(c.Must("driver", "list"), "acme")
	})
	if out := c.Must("driver", "docs", "acme"); !strings.Contains(out, "args") {
		t.Errorf("driver docs does not document it:\n%s", out)
	}
	configure(`compute "acme" "local" {}` + "\n")
	c.Restart()
	awaitTarget(c, "acme")

	spec := filepath.Join(t.TempDir(), "hello.hcl")
	harness.FailOn(t, os.WriteFile(spec, []byte(fmt.Sprintf(kitSpec, g.program, c.Listen)), 0o600))
	c.Must("apply", "-yes", spec)
	before := harness.Fetch(t, "http://"+c.Listen+"/")
	if !strings.HasPrefix(before, "hello from hello-") {
		t.Errorf("the service answers %q", before)
	}

	refused := func() {
		t.Helper()
		if code, out := c.Instar("driver", "remove", "acme", data); code != 1 ||
			!strings.Contains(out, "in use by target local and 1 instances (hello-") {
			t.Errorf("driver remove while it is in use: exit code %d\n%s", code, out)
		}
	}
	refused()
	harness.FailOn(t, c.Node.Kill())
	if got := harness.Fetch(t, "http://"+c.Listen+"/"); got != before {
		t.Errorf("without the daemon the service answers %q, it was %q", got, before)
	}
	if code, out := c.Instar("driver", "remove", "acme", data); code != 1 ||
		!strings.Contains(out, "in use by target local") {
		t.Errorf("driver remove without the daemon: exit code %d\n%s", code, out)
	}
	harness.FailOn(t, c.Node.Start(t.Context()))
	upgradeDriver(c, g, before, data)
	refused()

	c.Must("service", "delete", "hello", "-yes")
	awaitCommand(c, "the instances are gone", func() bool {
		return !strings.Contains(c.Must("instance", "list"), "hello-")
	})
	configure("")
	c.Restart()
	c.Must("driver", "remove", "acme", data)
	awaitCommand(c, "instard has seen that it is gone", func() bool {
		return !strings.Contains(c.Must("driver", "list"), "acme")
	})
	if out := c.Must("driver", "list", "-installed", data); strings.Contains(out, "acme") {
		t.Errorf("driver list -installed still has it:\n%s", out)
	}
}

// upgradeDriver replaces the driver by a newer version while its instance runs.
func upgradeDriver(c *harness.Cluster, g generated, before, data string) {
	c.Helper()
	main := filepath.Join(g.module, "main.go")
	source, err := os.ReadFile(main)
	harness.FailOn(c.T, err)
	harness.FailOn(c.T, os.WriteFile(main, bytes.Replace(source, []byte(`"0.1.0"`), []byte(`"0.2.0"`), 1), 0o600))
	build := exec.CommandContext(c.Context(), "go", "build", "-o", g.binary, ".")
	build.Dir, build.Env = g.module, vendorEnv()
	if out, err := build.CombinedOutput(); err != nil {
		c.Fatalf("%v\n%s", err, out)
	}
	if code, out := c.Instar("driver", "install", g.binary, data); code != 1 || !strings.Contains(out, "-upgrade") {
		c.Errorf("another version without -upgrade: exit code %d\n%s", code, out)
	}
	c.Must("driver", "install", g.binary, data, "-upgrade")
	awaitCommand(c, "the new version answers", func() bool {
		return strings.Contains(c.Must("driver", "show", "acme"), "version 0.2.0")
	})
	if got := harness.Fetch(c.T, "http://"+c.Listen+"/"); got != before {
		c.Errorf("after the upgrade of the driver the service answers %q, it was %q", got, before)
	}
}

// awaitCommand is like Await, but for conditions that run a command. It checks less often, because programs with the
// race detector start slowly.
func awaitCommand(c *harness.Cluster, what string, condition func() bool) {
	c.Helper()
	var next time.Time
	c.Await(what, func() bool {
		if time.Now().Before(next) {
			return false
		}
		met := condition()
		next = time.Now().Add(500 * time.Millisecond)
		return met
	})
}

func awaitTarget(c *harness.Cluster, driver string) {
	c.Helper()
	awaitCommand(c, "the target is healthy", func() bool {
		out := c.Must("driver", "show", driver)
		return strings.Contains(out, `target "local"   healthy`)
	})
}

const kitConfig = `
cluster = "kit"
node { name = "n1" }
compute "process" "local" {}
traffic "proxy" "local" {}
`

const kitSpec = `
service "hello" {
  count = 1
  artifact { source = %q }
  compute "acme" { args = ["serve", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/"
    interval    = "200ms"
    healthy_for = "400ms"
  }
  route "hello" { listen = %q }
  rollout { bake = "0s" }
}
`
