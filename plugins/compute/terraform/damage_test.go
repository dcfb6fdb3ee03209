package terraform_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/sdk"
)

// The command in the error makes the target work again, and keeps the instance's folder with its state.
func TestDamagedRecordNamesTheWayOut(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "it's here")
	must(t, os.MkdirAll(filepath.Join(dir, "instances", "w-1"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "instances", "w-1", "record.json"), []byte(`{"spe`), 0o600))
	config, err := json.Marshal(map[string]any{"modules": []string{testdata(t)}, "binary": tofu(t)})
	must(t, err)

	err = terraform.New().Configure(t.Context(), sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "c1", Generation: 1, StateDir: dir, Config: config,
	})
	if err == nil || strings.Count(err.Error(), "`") != 2 {
		t.Fatalf("Configure names no command: %v", err)
	}
	must(t, exec.CommandContext(t.Context(), "sh", "-c", strings.Split(err.Error(), "`")[1]).Run())

	open(t, dir, nil)
	_, err = os.Stat(filepath.Join(dir, "w-1.damaged", "record.json"))
	must(t, err)
}
