package deploy

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkVolumes refuses volumes if the compute driver does not support them.
func checkVolumes(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.action == core.ActionScale && s.count == 0 {
			continue // it ends instances, and makes none
		}
		if driver := s.spec.Compute.Driver; usesEngineVolume(s.spec) && !can(r, core.DriverCompute, driver, sdk.CapEngineVolumes) {
			return core.Errorf(core.CodeInvalid, "service %q uses a volume of a container engine, which the compute driver %s does not support", s.name, driver).
				WithObject(core.KindService, s.name).WithHint("remove source, so that instar manages the volume, or use the driver docker")
		}
		if driver := s.spec.Compute.Driver; len(s.spec.Volumes) > 0 && !can(r, core.DriverCompute, driver, sdk.CapVolumes) {
			return core.Errorf(core.CodeInvalid, "service %q has a volume, and the compute driver %s does not support volumes", s.name, driver).
				WithObject(core.KindService, s.name).WithHint("use a driver that supports them on every node, such as process or docker")
		}
	}
	return nil
}

// usesEngineVolume reports whether a service has a named volume of a container engine.
func usesEngineVolume(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.EngineName() != "" })
}

// CopiesLive reports whether a service has tasks that prepare its data for a snapshot while it runs.
func CopiesLive(s *core.Spec) bool {
	return slices.ContainsFunc(s.Tasks, func(t core.TaskSpec) bool {
		return t.When == core.TaskBeforeSnapshot || t.When == core.TaskAfterSnapshot
	})
}

// savesVolumes reports whether rollouts of a service take a snapshot of a volume.
func savesVolumes(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.Snapshot })
}

// volumesAt lists the nodes of a service's volumes, where its instances must run.
func volumesAt(r state.Reader, d *core.Declared) (lines []string) {
	for i := range d.Spec.Volumes {
		vol, ok := state.Volumes.Get(r, core.VolumeID(d.Name, d.Spec.Volumes[i].Name))
		if !ok || !vol.Exists() || !d.Spec.Volumes[i].StaysOnNode() {
			continue
		}
		line := fmt.Sprintf("volume %s is on node %s", vol.ID(), vol.Node)
		if trouble := state.VolumeView(r, vol).Trouble; trouble != "" {
			line += ": " + trouble
		}
		if d.Spec.Volumes[i].Snapshot {
			line += "; a snapshot is taken before the new revision starts"
		}
		lines = append(lines, line)
	}
	return lines
}

// can reports whether a driver has a capability, on every node that has it.
func can(r state.Reader, kind core.DriverKind, name string, capability sdk.Capability) bool {
	return state.HasCapability(r, kind, name, string(capability))
}
