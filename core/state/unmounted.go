package state

import (
	"strings"

	"github.com/instarhq/instar/core"
)

// UnmountedInstances returns the instances that run without their volumes, as their drivers report. What they have
// written ends with them.
func UnmountedInstances(r Reader) (found []core.Instance) {
	for _, node := range Nodes.All(r) {
		for _, target := range node.Targets {
			for id := range strings.FieldsSeq(target.Unmounted) {
				if inst, there := Instances.Get(r, id); there && inst.Node == node.Name {
					found = append(found, inst)
				}
			}
		}
	}
	return found
}

// UnmountedAdvice says what to do about one of UnmountedInstances.
const UnmountedAdvice = "copy the data out of the instance while it runs, then deploy an image that mounts its volumes"

// CheckMounted returns an error if the data of a service is inside an instance, and not in its volumes.
func CheckMounted(r Reader, service string) error {
	for _, inst := range UnmountedInstances(r) {
		if inst.Service == service {
			return core.Errorf(core.CodeConflict, "instance %s has not mounted its volumes, so they lack its data: %s",
				inst.ID, UnmountedAdvice)
		}
	}
	return nil
}
