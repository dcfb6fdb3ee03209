package drill

import (
	"encoding/json"
	"os/exec"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// The drivers that a sandbox has.
const (
	ProcessDriver = "process"
	DockerDriver  = core.ImageDriver
	proxyDriver   = core.LinkDriver
)

// Workload has the attributes of the drivers process and docker that need something from their machine.
type Workload struct {
	User         string            `json:"user"`
	Capabilities []string          `json:"cap_add"`
	Networks     []string          `json:"networks"`
	Sysctls      map[string]string `json:"sysctls"`
	NodeFiles    []string          `json:"node_files"`
	Devices      []string          `json:"devices"`
	GPUs         []string          `json:"gpus"`
	Privileged   bool              `json:"privileged"`
}

// WorkloadOf reads the configuration of a service's compute driver.
func WorkloadOf(s *core.Spec) (w Workload) {
	_ = json.Unmarshal(s.Compute.Config, &w) // the driver refuses an invalid one
	return w
}

// WhyUntestable says why a sandbox on this machine cannot run a service; empty: it can.
func WhyUntestable(s *core.Spec) string {
	if s.Compute.Driver == ProcessDriver {
		return ""
	}
	if s.Compute.Driver != DockerDriver {
		return "a sandbox cannot run the driver " + s.Compute.Driver
	}

	switch w := WorkloadOf(s); {
	case w.Privileged || slices.ContainsFunc(w.Capabilities, changesMachine):
		return "its privileges could change this machine"
	case len(w.Devices)+len(w.GPUs) > 0:
		return "a sandbox has no devices"
	}
	if _, err := exec.LookPath("dockerd"); err != nil {
		return "the machine of the drill has no dockerd"
	}
	return ""
}

func changesMachine(capability string) bool {
	name := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
	return slices.Contains([]string{"ALL", "SYS_ADMIN", "SYS_BOOT", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME"}, name)
}
