package driverhost

import (
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
)

var kinds = []core.DriverKind{core.DriverCompute, core.DriverTraffic, core.DriverMetrics}

// targetKey identifies a target of this node.
type targetKey struct {
	kind   core.DriverKind
	driver string
	name   string
}

// String returns the name of a target for messages, like in the configuration: `compute "process" "local"`.
func (k targetKey) String() string {
	if k.name == "" {
		return fmt.Sprintf("target of %s %q", k.kind, k.driver)
	}
	return fmt.Sprintf("target %s %q %q", k.kind, k.driver, k.name)
}

// dir returns the name of the target's directory in "targets". Names cannot contain the separator.
func (k targetKey) dir() string { return string(k.kind) + "_" + k.driver + "_" + k.name }

// parseDir converts the name of a directory back to the key.
func parseDir(name string) (targetKey, bool) {
	parts := strings.Split(name, "_")
	if len(parts) != 3 {
		return targetKey{}, false
	}
	return targetKey{core.DriverKind(parts[0]), parts[1], parts[2]}, true
}

// binaryName returns the file name of a driver.
func binaryName(kind core.DriverKind, driver string) string {
	return "instar-" + string(kind) + "-" + driver
}
