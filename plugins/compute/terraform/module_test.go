package terraform_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/sdk"
)

// writeFiles writes files into a new directory. TOP in their text is that directory.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	top := t.TempDir()
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(top, name), []byte(strings.ReplaceAll(text, "TOP", top)), 0o600))
	}
	return top
}

func pin(t *testing.T, d *terraform.Driver, source string) sdk.InstanceSpec {
	t.Helper()
	a, err := d.Resolve(t.Context(), sdk.Artifact{Source: source})
	must(t, err)
	return sdk.InstanceSpec{
		ID: "w-1", Cluster: "c1", Generation: 1, Service: "w", Revision: 1, RevisionDigest: "d", Artifact: a,
	}
}

func wantInvalid(t *testing.T, err error, text string) {
	t.Helper()
	if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an invalid configuration with %q", err, text)
	}
}

// TestModulesOutsideTheDirectory uses the usual layout of a repository, as a directory and from Git.
func TestModulesOutsideTheDirectory(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	top := writeFiles(t, map[string]string{
		"live/web/main.tf": "module \"inner\" { source = \"./inner\" }\n" +
			"output \"address\" { value = module.inner.host }\n",
		"live/web/inner/main.tf": "module \"server\" { source = \"../../../modules/server\" }\n" +
			"output \"host\" { value = module.server.host }\n",
		"live/broken/main.tf": "module \"gone\" { source = \"../gone\" }\n",
		"modules/server/main.tf": "module \"net\" { source = \"../net\" }\n" +
			"output \"host\" { value = module.net.host }\n",
		"modules/net/main.tf":         "output \"host\" { value = \"127.0.0.9\" }\n",
		"modules/net/ex/.terraform/x": "of a terraform init by hand",
	})
	git := exec.CommandContext(t.Context(), "sh", "-c",
		"git init -q && git add . && git -c user.name=t -c user.email=t@example.com -c commit.gpgsign=false commit -qm one")
	git.Dir = top
	must(t, git.Run())
	d := open(t, t.TempDir(), map[string]any{"modules": []string{top, "git::file://" + top}})
	s := pin(t, d, "git::file://"+top+"//live/web")
	must(t, os.RemoveAll(filepath.Join(top, "modules/net/ex/.terraform")))
	if local := pin(t, d, top+"/live/web").Artifact.Digest; local != s.Artifact.Digest {
		t.Errorf("the directory is %s, and the same files from Git are %s", local, s.Artifact.Digest)
	}
	s.Ports = []sdk.Port{{Name: "http", Number: 80}}
	if got := run(t, d, s).Addresses["http"]; got != "127.0.0.9:80" {
		t.Errorf("the address is %q", got)
	}
	_, err := d.Resolve(t.Context(), sdk.Artifact{Source: top + "/live/broken"})
	wantInvalid(t, err, `"../gone", which does not exist`)

	_, err = open(t, t.TempDir(), map[string]any{"modules": []string{top + "/live"}}).Resolve(t.Context(),
		sdk.Artifact{Source: top + "/live/web"})
	wantInvalid(t, err, "modules/server is not among the modules")
}

// TestRefusedBeforeAnythingExists checks a missing input, and a resource that could never be destroyed.
func TestRefusedBeforeAnythingExists(t *testing.T) {
	t.Parallel()
	top := writeFiles(t, map[string]string{
		"main.tofu": "\ufeffvariable \"disks\" {}\r\nmodule \"db\" {\r\n source = \"./db\"\r\n" +
			" for_each = toset(var.disks)\r\n}\r\n",
		"db/main.tf": "resource \"terraform_data\" \"disk\" {\n lifecycle { prevent_destroy = true }\n}\n",
	})
	d := open(t, t.TempDir(), map[string]any{"modules": []string{top}})
	s := pin(t, d, top)
	wantInvalid(t, d.CheckWorkload(t.Context(), s), `variable "disks" has no default`)

	s.Config = json.RawMessage(`{"inputs": {"disks": ["a.b]"]}}`)
	must(t, d.CheckWorkload(t.Context(), s))
	_, err := d.Create(t.Context(), s)
	wantInvalid(t, err, `module.db["a.b]"].terraform_data.disk has prevent_destroy`)

	s.Config = json.RawMessage(`{"inputs": {"disks": []}}`)
	run(t, d, s)
}

// TestI4DestroyWithoutItsDataSource destroys an instance whose data source finds nothing any more, like an image that
// was deleted.
func TestI4DestroyWithoutItsDataSource(t *testing.T) {
	t.Parallel()
	top := writeFiles(t, map[string]string{
		"image": `{"version": 4, "serial": 1, "lineage": "x", "outputs": {"id": {"value": "7", "type": "string"}}}`,
		"web/main.tf": `
data "terraform_remote_state" "image" {
  backend = "local"
  config  = { path = "TOP/image" }
}
resource "terraform_data" "machine" {
  input = data.terraform_remote_state.image.outputs.id
  provisioner "local-exec" {
    when    = destroy
    command = "echo ${self.input} >> TOP/destroyed"
  }
}`,
	})
	d := open(t, t.TempDir(), map[string]any{"modules": []string{top}})
	run(t, d, pin(t, d, top+"/web"))
	must(t, os.Remove(filepath.Join(top, "image")))
	must(t, d.Destroy(t.Context(), "w-1", 0))
	if got := content(filepath.Join(top, "destroyed")); got != "7\n" {
		t.Errorf("destroyed: %q", got)
	}
}

// TestOldTerraform uses a program that says that it is Terraform 1.5.
func TestOldTerraform(t *testing.T) {
	t.Parallel()
	top := writeFiles(t, map[string]string{"web/main.tf": ""})
	// a file that this process writes may be busy
	write := exec.CommandContext(t.Context(), "sh", "-c", "cat > old && chmod +x old")
	write.Dir, write.Stdin = top, strings.NewReader("#!/bin/sh\necho '{\"terraform_version\": \"1.5.7\"}'\n")
	must(t, write.Run())
	d := open(t, t.TempDir(), map[string]any{"modules": []string{top}, "binary": top + "/old"})
	_, err := d.Resolve(t.Context(), sdk.Artifact{Source: top + "/web"})
	if sdk.CodeOf(err) != sdk.CodeUnsupported || !strings.Contains(err.Error(), "1.9 or newer, and this node has 1.5.7") {
		t.Error(err)
	}
}

// TestClustersShareABackend checks that a cluster does not destroy the instances of another one.
func TestClustersShareABackend(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	top, target := writeFiles(t, map[string]string{"main.tf": `resource "terraform_data" "x" {}`}), sharedBackend(t)
	target["modules"], target["binary"] = []string{top}, tofu(t)
	d := open(t, t.TempDir(), target)
	run(t, d, pin(t, d, top))

	config, err := json.Marshal(target)
	must(t, err)
	other := terraform.New()
	must(t, other.Configure(t.Context(), sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "c2", Generation: 1, StateDir: t.TempDir(), Config: config,
	}))
	defer func() { must(t, other.Close(t.Context())) }()
	must(t, other.Destroy(t.Context(), "w-1", 0))
	if list, err := d.List(t.Context(), "c1"); len(list) != 1 {
		t.Errorf("after a Destroy by another cluster: %v, %v", list, err)
	}
}
