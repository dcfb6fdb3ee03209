package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
)

// Misplaced is an instance that violates a constraint, because its node or driver has changed since it was placed.
type Misplaced struct {
	Instance string
	Reason   string // "node n2 lacks disk=ssd"
}

// MisplacedOf returns the misplaced instances of a service's active revision. They keep running (I10).
func MisplacedOf(r state.Reader, svc *core.Service) (found []Misplaced) {
	constraints := activeSpec(r, svc.Name).Constraints
	if len(constraints) == 0 {
		return nil
	}
	targets := ComputeTargets(r)
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		key := place.Key{Node: inst.Node, Driver: inst.Driver, Name: inst.Target}
		i := slices.IndexFunc(targets, func(t place.Target) bool { return t.Key == key && t.Healthy })
		if i < 0 || inst.Revision != svc.Active || inst.Desired != core.DesiredRun || inst.Run != "" {
			continue
		}
		if violation := targets[i].Violation(constraints); violation != "" {
			found = append(found, Misplaced{Instance: id, Reason: "node " + inst.Node + " " + violation})
		}
	}
	return found
}
