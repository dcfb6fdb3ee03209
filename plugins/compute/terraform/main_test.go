package terraform_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/sdk"
)

// TestMain also runs the jobs that drivers of these tests start, and the provider of TestDrift.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "run-job" {
		terraform.Main()
		return
	}
	if len(os.Args) == 2 && os.Args[1] == "provider" {
		if serveProvider() != nil {
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// tofu returns the path of OpenTofu.
func tofu(t *testing.T) string {
	t.Helper()
	path, err := exec.CommandContext(t.Context(), "../../../.ci/tool", "tofu").Output()
	if err != nil {
		need.Program(t, "micromamba")
		t.Fatalf(".ci/tool tofu: %v", err)
	}
	return strings.TrimSpace(string(path))
}

func testdata(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// open returns a configured driver with a state directory. more are further attributes of the target.
func open(t *testing.T, dir string, more map[string]any) *terraform.Driver {
	t.Helper()
	d := terraform.New()
	configure(t, d, dir, more)
	t.Cleanup(func() {
		if err := d.Close(context.Background()); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return d
}

func configure(t *testing.T, d *terraform.Driver, dir string, more map[string]any) {
	t.Helper()
	config := map[string]any{"modules": []string{testdata(t)}, "binary": tofu(t)}
	for name, value := range more {
		config[name] = value
	}
	text, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Configure(t.Context(), sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "c1", Generation: 1, StateDir: dir, Config: text,
	}); err != nil {
		t.Fatal(err)
	}
}

// spec returns the specification of an instance of a module of testdata.
func spec(t *testing.T, d *terraform.Driver, module, id string, ports ...sdk.Port) sdk.InstanceSpec {
	t.Helper()
	a, err := d.Resolve(t.Context(), sdk.Artifact{Source: filepath.Join(testdata(t), module)})
	if err == nil {
		err = d.Fetch(t.Context(), a, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return sdk.InstanceSpec{
		ID: id, Cluster: "c1", Generation: 1, Service: "w", Revision: 1, RevisionDigest: "d", Artifact: a, Ports: ports,
	}
}

// create applies a module of testdata.
func create(t *testing.T, d *terraform.Driver, module, id string, ports ...sdk.Port) sdk.Instance {
	t.Helper()
	return run(t, d, spec(t, d, module, id, ports...))
}

// run creates an instance, which must run.
func run(t *testing.T, d *terraform.Driver, s sdk.InstanceSpec) sdk.Instance {
	t.Helper()
	i, err := d.Create(t.Context(), s)
	if err != nil || i.State != sdk.StateRunning {
		t.Fatalf("%s, %+v, %v", i.State, i.Exit, err)
	}
	return i
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sharedBackend returns attributes of a target whose states are in a directory.
func sharedBackend(t *testing.T) map[string]any {
	dir := t.TempDir()
	return map[string]any{
		"backend": map[string]string{"type": "local", "path": filepath.Join(dir, "default"), "workspace_dir": dir},
	}
}

// s3Backend returns attributes of a target whose states are in the bucket "states" of a server.
func s3Backend(url string) map[string]any {
	return map[string]any{
		"backend": map[string]string{
			"type": "s3", "bucket": "states", "key": "instar", "region": "us-east-1", "use_lockfile": "true",
			"use_path_style":              "true",
			"skip_credentials_validation": "true", "skip_requesting_account_id": "true",
			"skip_metadata_api_check": "true", "skip_s3_checksum": "true",
		},
		"env": map[string]string{
			"AWS_ENDPOINT_URL": url, "AWS_ENDPOINT_URL_S3": url, "AWS_EC2_METADATA_DISABLED": "true",
			"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test",
		},
	}
}
