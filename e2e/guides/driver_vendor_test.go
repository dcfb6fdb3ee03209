package guides

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// vendorEnv returns the environment for release builds. All tests use the same flags, so that packages are compiled
// only once.
func vendorEnv() []string {
	return append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0",
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath '-ldflags=-s -w'")
}

// vendorDriver builds examples/driver-compute-program outside the repository, as a separate module that requires only
// the sdk, and a program for its instances.
func vendorDriver(t *testing.T) (binary, program string) {
	t.Helper()
	module := t.TempDir()
	harness.FailOn(t, os.CopyFS(module, os.DirFS("../examples/driver-compute-program")))
	edit := exec.Command("go", "mod", "edit",
		"-replace", "github.com/instarhq/instar/sdk="+filepath.Join(harness.Built.Repository, "sdk"))
	edit.Dir = module
	if out, err := edit.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	binary, program = filepath.Join(module, "bin", "instar-compute-program"), filepath.Join(module, "build", "server")
	for pkg, output := range map[string]string{".": binary, "./testdata/program": program} {
		build := exec.Command("go", "build", "-o", output, pkg)
		build.Dir, build.Env = module, vendorEnv()
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build the vendor's driver: %v\n%s", err, out)
		}
	}
	list := exec.Command("go", "list", "-deps", ".")
	list.Dir, list.Env = module, vendorEnv()
	deps, err := list.Output()
	harness.FailOn(t, err)
	for dep := range strings.FieldsSeq(string(deps)) {
		if strings.HasPrefix(dep, "github.com/instarhq/instar") && !strings.HasPrefix(dep, "github.com/instarhq/instar/sdk") {
			t.Errorf("the vendor's driver depends on %s", dep)
		}
	}
	return binary, program
}

// TestVendorDriver verifies and uses a driver from outside the repository. Its instance keeps running without the
// daemon.
func TestVendorDriver(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	binary, program := vendorDriver(t)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, []byte(fmt.Sprintf(vendorConfig, filepath.Dir(binary))), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(dataDir string) {
		// This is not a bundled driver, so the operator must allow it.
		harness.FailOn(t, node.Lock(t.Context(), harness.Built.Bin, dataDir, binary))
	})
	if out := c.Must("driver", "list"); !strings.Contains(out, "program") {
		t.Errorf("driver list does not have it:\n%s", out)
	}
	if out := c.Must("driver", "docs", "program"); !strings.Contains(out, "args") {
		t.Errorf("driver docs does not document it:\n%s", out)
	}
	out := c.Must("driver", "verify", "-artifact", program, "-missing", program+".not", "-port", "http",
		"-workload", `{"args": ["serve", "127.0.0.1:${port.http}"]}`, binary)
	if !strings.Contains(out, "create/same-id-once-after-restart") {
		t.Errorf("driver verify does not name its checks:\n%s", out)
	}
	spec := filepath.Join(t.TempDir(), "hello.hcl")
	harness.FailOn(t, os.WriteFile(spec, []byte(fmt.Sprintf(vendorSpec, program, c.Listen)), 0o600))
	c.Must("apply", "-yes", spec)
	if got := harness.Fetch(t, "http://"+c.Listen+"/"); !strings.HasPrefix(got, "hello from hello-") {
		t.Errorf("the service answers %q", got)
	}
	wrong := strings.Replace(fmt.Sprintf(vendorSpec, program, c.Listen), "args", "arsg", 1)
	harness.FailOn(t, os.WriteFile(spec, []byte(wrong), 0o600))
	if code, out := c.Instar("apply", "-yes", spec); code != 1 || !strings.Contains(out, "hello.hcl:5") ||
		!strings.Contains(out, "arsg") {
		t.Errorf("an attribute that the driver does not have: exit code %d, want 1 and the place\n%s", code, out)
	}
	harness.FailOn(t, c.Node.Kill())
	if got := harness.Fetch(t, "http://"+c.Listen+"/"); !strings.HasPrefix(got, "hello from hello-") {
		t.Errorf("without the daemon the service answers %q", got)
	}
	harness.FailOn(t, c.Node.Start(t.Context()))
}

const vendorConfig = `
cluster     = "vendor"
plugin_dirs = [%q]
node { name = "n1" }
compute "process" "local" {}
compute "program" "vendor" {}
traffic "proxy" "local" {}
`

const vendorSpec = `
service "hello" {
  count = 2
  artifact { source = %q }
  compute "program" { args = ["serve", "127.0.0.1:${port.http}"] }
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
