package planning

import (
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Instance joins an instance with its status.
func Instance(r state.Reader, service, id string) (rollout.Instance, bool) {
	inst, ok := state.Instances.Get(r, id)
	if !ok || inst.Service != service {
		return rollout.Instance{}, false
	}
	joined := rollout.Instance{Instance: inst}
	if status, ok := state.InstanceStatuses.Get(r, id); ok && status.Service == service {
		joined.Status = status
	}
	return joined, true
}

// Instances returns all instances of a service with their statuses, sorted by id. expected is their approximate number.
func Instances(r state.Reader, service string, expected int) []rollout.Instance {
	instances := make([]rollout.Instance, 0, min(expected, 1<<14)+8)
	for _, inst := range state.Instances.By(r, state.ByService, service) {
		instances = append(instances, rollout.Instance{Instance: inst})
	}
	i := 0
	for id, status := range state.InstanceStatuses.By(r, state.ByService, service) {
		for i < len(instances) && instances[i].ID < id {
			i++
		}
		if i < len(instances) && instances[i].ID == id {
			instances[i].Status = status
		}
	}
	return instances
}
