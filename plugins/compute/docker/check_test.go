package docker_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/sdk"
)

// The check for plans needs no engine.
func TestCheckRefusesWhatTheTargetForbids(t *testing.T) {
	d := docker.New()
	config := fmt.Sprintf(`{"endpoint": %q, "allowed_capabilities": ["NET_ADMIN"]}`,
		"unix://"+filepath.Join(t.TempDir(), "none"))
	request := sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "test", Generation: 1, StateDir: t.TempDir(), Config: json.RawMessage(config),
	}
	if err := d.Configure(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close(t.Context()) }() // it has created nothing
	if described, err := d.Describe(t.Context()); err != nil || !slices.Contains(described.Capabilities, sdk.CapCheck) {
		t.Errorf("the driver does not declare the check: %v", err)
	}
	for workload, refusal := range map[string]string{
		`{"cap_add": ["SYS_ADMIN"]}`: "allowed_capabilities", `{"networks": ["host"]}`: "allowed_networks",
		`{"cap_add": ["NET_ADMIN"]}`: "",
	} {
		err := d.CheckWorkload(t.Context(), sdk.InstanceSpec{Service: "web", Config: json.RawMessage(workload)})
		if (err == nil) != (refusal == "") ||
			err != nil && (sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%s: got %v, want %q", workload, err, refusal)
		}
	}
}

func TestCheckRefusesNamesWithoutABridge(t *testing.T) {
	d := docker.New()
	config := fmt.Appendf(nil, `{"endpoint": %q, "allowed_networks": ["host", "none"]}`,
		"unix://"+filepath.Join(t.TempDir(), "none"))
	err := d.Configure(t.Context(), sdk.ConfigureRequest{
		Target: "local", Node: "n1", Cluster: "test", Generation: 1, StateDir: t.TempDir(), Config: config,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close(t.Context()) }() // it has created nothing
	for network, refusal := range map[string]string{"host": sdk.InsteadOfNames, "none": "without a network"} {
		err := d.CheckWorkload(t.Context(), sdk.InstanceSpec{
			Config: fmt.Appendf(nil, `{"networks": [%q]}`, network), Hosts: map[string]string{"db": "127.0.0.1"},
		})
		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: got %v, want %q", network, err, refusal)
		}
	}
}
