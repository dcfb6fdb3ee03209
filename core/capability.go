package core

import "slices"

// Capabilities of compute drivers, for the packages that do not import the sdk. That describes them.
const (
	CapUploads    = "uploads"
	CapProcesses  = "processes"
	CapContainers = "containers"
	CapGuests     = "guests"
	CapLayers     = "layers"
)

// undeclared has the capabilities that the compute drivers of earlier releases have, and do not declare.
var undeclared = map[string][]string{
	"process": {CapUploads, CapProcesses}, "docker": {CapUploads, CapContainers}, "libvirt": {CapUploads, CapGuests},
}

// Can reports whether the driver has a capability.
func (d *Driver) Can(capability string) bool {
	return slices.Contains(d.Capabilities, capability) || IsImplied(d.Kind, d.Name, capability)
}

// TakesImages reports whether the artifacts of a driver may be images of containers.
func (d *Driver) TakesImages() bool { return d.Can(CapContainers) || d.Can(CapLayers) }

// IsImplied reports whether every version of a driver has a capability, so that no description is needed.
func IsImplied(kind DriverKind, driver, capability string) bool {
	return kind == DriverCompute && slices.Contains(undeclared[driver], capability)
}

// WorkloadAttribute returns an attribute of the workload schema; zero: the driver does not have it.
func (d *Driver) WorkloadAttribute(name string) Attribute {
	for _, a := range d.Workload {
		if a.Name == name {
			return a
		}
	}
	return Attribute{}
}
