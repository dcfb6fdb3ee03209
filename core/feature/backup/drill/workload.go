package drill

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/unsaved"
)

// The drivers that a sandbox has.
const (
	ProcessDriver = unsaved.ProcessDriver
	DockerDriver  = core.ImageDriver
	proxyDriver   = core.LinkDriver
)

// Workload has the attributes of the drivers process and docker that a target must allow.
type Workload struct {
	User         string            `json:"user"`
	Capabilities []string          `json:"cap_add"`
	Networks     []string          `json:"networks"`
	Sysctls      map[string]string `json:"sysctls"`
	NodeFiles    []string          `json:"node_files"`
}

// treatment is what a drill does with an attribute of a compute driver.
type treatment int

const (
	unknown    treatment = iota // the service is not tested
	kept                        // core/platform/unsaved names what it needs from the machine
	granted                     // kept, and the target of the sandbox allows it
	dropped                     // it would lead out of the sandbox
	privileged                  // the service is not tested
	hardware                    // the service is not tested
)

// treatments has each attribute of the drivers that a sandbox has. A test compares it with their schemas.
var treatments = map[string]map[string]treatment{
	ProcessDriver: {"command": kept, "working_dir": kept, "stop_signal": kept, "log_max_bytes": kept, "user": granted},
	DockerDriver: {
		"command": kept, "entrypoint": kept, "user": kept, "working_dir": kept, "read_only": kept, "tmpfs": kept,
		"cap_drop": kept, "no_new_privileges": kept, "labels": kept, "stop_signal": kept, "init": kept,
		"immutable": kept, "hostname": kept, "extra_hosts": kept, "shm_size": kept, "ulimits": kept, "fill_volumes": kept,

		"cap_add": granted, "networks": granted, "sysctls": granted, "node_files": granted,
		"log_driver": dropped, "log_options": dropped, "publish": dropped,
		"privileged": privileged, "host_namespaces": privileged,
		"devices": hardware, "gpus": hardware,
	},
}

func attributesOf(s *core.Spec) map[string]json.RawMessage {
	config := map[string]json.RawMessage{}
	_ = json.Unmarshal(s.Compute.Config, &config) // it is an object, or empty
	return config
}

func isSet(value json.RawMessage) bool {
	return !slices.Contains([]string{"null", "false", `""`, "[]", "{}"}, string(value))
}

// WorkloadOf reads the configuration of a service's compute driver.
func WorkloadOf(s *core.Spec) (w Workload) {
	_ = json.Unmarshal(s.Compute.Config, &w) // the driver refuses an invalid one
	return w
}

// WhyUntestable says why a sandbox on this machine cannot run a service; empty: it can.
func WhyUntestable(s *core.Spec) string {
	known, isThere := treatments[s.Compute.Driver]
	if !isThere {
		return "a sandbox cannot run the driver " + s.Compute.Driver
	}

	const isRoot = "its privileges could change this machine: "
	config := attributesOf(s)
	for _, name := range slices.Sorted(maps.Keys(config)) {
		switch {
		case !isSet(config[name]):
		case known[name] == unknown:
			return "drills of this version do not know its attribute " + name
		case known[name] == privileged:
			return isRoot + name
		case known[name] == hardware:
			return "a sandbox has no devices"
		}
	}
	if s.Compute.Driver != DockerDriver {
		return ""
	}

	switch w := WorkloadOf(s); {
	case slices.ContainsFunc(w.Capabilities, changesMachine):
		return isRoot + "cap_add"
	case slices.ContainsFunc(w.NodeFiles, isDirectory):
		return isRoot + "a directory in node_files"
	}
	if _, err := exec.LookPath("dockerd"); err != nil {
		return "the machine of the drill has no dockerd"
	}
	return ""
}

// isDirectory reports whether an entry of node_files is one that only allowed_privileged permits.
func isDirectory(entry string) bool {
	path, _, _ := strings.Cut(entry, ":")
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func changesMachine(capability string) bool {
	name := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
	return slices.Contains([]string{"ALL", "SYS_ADMIN", "SYS_BOOT", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME"}, name)
}
