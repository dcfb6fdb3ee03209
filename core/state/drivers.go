package state

import (
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/instarhq/instar/core"
)

// DriverOf describes a driver for the whole cluster: its newest version, with a mark on the attributes that an older
// version on another node does not know.
func DriverOf(r Reader, kind core.DriverKind, name string) (newest core.Driver, ok bool) {
	var all []core.Driver
	for _, d := range Drivers.All(r) {
		if d.Kind != kind || d.Name != name {
			continue
		}
		all = append(all, d)
		if !ok || isNewer(&d, &newest) {
			newest, ok = d, true
		}
	}
	newest.Workload = slices.Clone(newest.Workload)
	for i := range newest.Workload {
		a := &newest.Workload[i]
		a.Recent = slices.ContainsFunc(all, func(d core.Driver) bool {
			return !slices.ContainsFunc(d.Workload, func(other core.Attribute) bool { return other.Name == a.Name })
		})
	}
	return newest, ok
}

// isNewer reports whether a has a newer version than b. Of two builds of the same version, the one with more attributes
// is newer.
func isNewer(a, b *core.Driver) bool {
	c := semver.Compare("v"+strings.TrimPrefix(a.Version, "v"), "v"+strings.TrimPrefix(b.Version, "v"))
	return c > 0 || c == 0 && len(a.Workload) > len(b.Workload)
}

// HasCapability reports whether a driver has a capability, on every node that has it.
func HasCapability(r Reader, kind core.DriverKind, name, capability string) bool {
	if core.IsImplied(kind, name, capability) {
		return true
	}

	found := false
	for _, d := range Drivers.All(r) {
		if d.Kind != kind || d.Name != name {
			continue
		}
		if !slices.Contains(d.Capabilities, capability) {
			return false
		}
		found = true
	}
	return found
}

// ComputeCan is HasCapability for a compute driver.
func ComputeCan(r Reader, name, capability string) bool {
	return HasCapability(r, core.DriverCompute, name, capability)
}

// ComputeDriver is DriverOf for a compute driver. If no node has it, the result has only its kind and name.
func ComputeDriver(r Reader, name string) *core.Driver {
	d, _ := DriverOf(r, core.DriverCompute, name)
	d.Kind, d.Name = core.DriverCompute, name
	return &d
}
