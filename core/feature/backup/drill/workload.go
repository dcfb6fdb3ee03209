package drill

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
)

// Workload has the attributes whose meaning sdk.CapProcesses and sdk.CapContainers define.
type Workload struct {
	User         string   `json:"user"`
	Capabilities []string `json:"cap_add"`
	Networks     []string `json:"networks"`
	NodeFiles    []string `json:"node_files"`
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

// Grants returns what the target of a sandbox must allow for a service, by the attributes of the target.
func Grants(d *core.Driver, s *core.Spec) map[string][]string {
	grants := map[string][]string{}
	for name, value := range attributesOf(s) {
		list := d.WorkloadAttribute(name).AllowedBy
		if list == "" || !isSet(value) {
			continue
		}
		for _, entry := range entriesOf(value) {
			entry, _, _ = strings.Cut(entry, ":")
			grants[list] = append(grants[list], entry)
		}
	}
	return grants
}

// entriesOf returns a string, the strings of a list, or the keys of a map.
func entriesOf(value json.RawMessage) (list []string) {
	var text string
	var object map[string]json.RawMessage
	switch {
	case json.Unmarshal(value, &text) == nil:
		return []string{text}
	case json.Unmarshal(value, &object) == nil:
		return slices.Sorted(maps.Keys(object))
	}
	_ = json.Unmarshal(value, &list) // other types have no entries
	return list
}

// WhyUntestable says why a sandbox on this machine cannot run a service; empty: it can.
func (all Drivers) WhyUntestable(s *core.Spec) string {
	d := all.Of(s)
	switch cannot := "a sandbox cannot run the driver " + s.Compute.Driver; {
	case d.Name == "":
		return cannot + ", which is not installed on its machine"
	case !CanRun(d):
		return cannot
	}

	const isRoot = "its privileges could change this machine: "
	config := attributesOf(s)
	for _, name := range slices.Sorted(maps.Keys(config)) {
		a := d.WorkloadAttribute(name)
		if !isSet(config[name]) || description.HasDefault(&a, config[name]) {
			continue
		}
		switch sdk.SandboxUse(a.InSandbox) {
		case sdk.SandboxKeep, sdk.SandboxDrop:
		case sdk.SandboxPrivileged:
			return isRoot + name
		case sdk.SandboxHardware:
			return "a sandbox has no devices"
		default:
			return "drills of this version do not know its attribute " + name
		}
	}
	if d.Can(core.CapGuests) && Hypervisor() == "" {
		return "the machine of the drill has no libvirt with QEMU"
	}
	if !d.Can(core.CapContainers) {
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

// Hypervisor returns the daemon of libvirt with which this machine can run guests; empty: it has none.
func Hypervisor() string {
	isMissing := func(program string) bool {
		_, err := exec.LookPath(program)
		return err != nil
	}
	for _, daemon := range []string{"libvirtd", "virtqemud"} {
		if !slices.ContainsFunc([]string{daemon, "virtlogd", "qemu-img"}, isMissing) {
			return daemon
		}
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
