package terraform_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// TestInputsArriveUnchanged passes a number that a float cannot hold, a value that the module's own tfvars also have, a
// binary file, and limits.
func TestInputsArriveUnchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := open(t, dir, nil)
	s := spec(t, d, "inputs", "w-1")
	s.Config = json.RawMessage(`{"inputs": {"account": 9007199254740993, "size": "groß $${x} %{y}"}}`)
	s.Mounts, s.Resources = []sdk.Mount{{Path: "logo", Data: []byte{0xff, 0xfe}}}, sdk.Resources{CPU: 1500, Memory: 1024}
	run(t, d, s)
	got := content(filepath.Join(dir, "instances", "w-1", "work", "values"))
	for _, want := range []string{
		"9007199254740993", "groß ${x} %{y}", `"files_base64":{"logo":"//4="}`, `"resources":{"cpu":1.5,"memory":1024}`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the module has not got %s: %s", want, got)
		}
	}
}

// TestSecrets checks that a module gets secrets, that neither the node nor the backend stores them, and that a module
// cannot put them into its state.
func TestSecrets(t *testing.T) {
	t.Parallel()
	dir, out, target := t.TempDir(), filepath.Join(t.TempDir(), "out"), sharedBackend(t)
	d := open(t, dir, target)
	withSecrets := func(s sdk.InstanceSpec) sdk.InstanceSpec {
		s.Env, s.Secrets = map[string]string{"URL": "db:${secret.db}"}, map[string][]byte{"db": []byte("hunter2")}
		s.Mounts = []sdk.Mount{{Path: "key", Data: []byte("hunter3"), Secret: true}}
		return s
	}
	s := withSecrets(spec(t, d, "ephemeral", "w-1"))
	s.Config = json.RawMessage(`{"inputs": {"out": "` + out + `"}}`)
	run(t, d, s)
	if got := content(out); got != "db:hunter2 hunter3\n" {
		t.Errorf("the module has got %q", got)
	}
	for _, top := range []string{dir, target["backend"].(map[string]string)["workspace_dir"]} {
		must(t, filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
			if text := content(path); strings.Contains(text, "hunter") || strings.Contains(text, "aHVudGVy") {
				t.Errorf("%s has a secret", path)
			}
			return err
		}))
	}
	must(t, d.Destroy(t.Context(), "w-1", 0))
	for module, want := range map[string]string{"secret": "instar_secrets", "leak": "ephemeral"} {
		if _, err := d.Create(t.Context(), withSecrets(spec(t, d, module, "w-"+module))); err == nil ||
			!strings.Contains(strings.ToLower(err.Error()), want) {
			t.Errorf("module %s: %v", module, err)
		}
	}
}

// content returns the content of a file, or "" if it cannot be read.
func content(path string) string {
	data, _ := os.ReadFile(path)
	return string(data)
}
