package scaling

import (
	"cmp"
	"slices"
	"strconv"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// rooms finds out how many more instances have room. It also counts the instances that other services get in the same
// tick.
type rooms struct {
	view    *state.View
	mu      sync.Mutex
	ledger  *place.Ledger
	targets []place.Target
	taken   int
}

// find returns how many of the additional instances of a service have room; nil if all have.
func (r *rooms) find(svc *core.Service, more int) *core.ScaleRoom {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ledger == nil {
		r.ledger, r.targets = planning.ServingLedger(r.view), planning.ComputeTargets(r.view)
	}
	unplaced := 0
	if svc.Unplaced != nil {
		unplaced = svc.Unplaced.Instances
	}
	room := &core.ScaleRoom{Instances: more}
	for _, revision := range r.growing(svc) {
		rev, ok := state.Revisions.Get(r.view, core.RevisionID(svc.Name, revision))
		if !ok {
			continue
		}
		request := planning.Request(r.view, svc.Name, revision, more+unplaced, &rev.Spec)
		places, _ := r.ledger.Place(request, r.targets)
		for _, key := range places {
			r.taken++
			id := "?" + strconv.Itoa(r.taken) // not a valid instance id, so it is unique
			r.ledger.Set(id, place.Claim{Key: key, Service: svc.Name, Revision: revision, Resources: rev.Spec.Reserved()})
		}
		if fits := max(len(places)-unplaced, 0); fits < room.Instances {
			room.Instances, room.Lacks = fits, r.ledger.Scarce(request, r.targets)
		}
	}
	if room.Instances == more {
		return nil
	}
	return room
}

// growing returns the revisions that get more instances when the count increases. During a blue-green rollout both do.
func (r *rooms) growing(svc *core.Service) []int {
	newest, ok := state.Rollouts.Get(r.view, core.RolloutID(svc.Name, svc.Rollouts))
	if !ok || newest.Phase.Done() || newest.Rolling != nil || newest.From == 0 {
		return []int{cmp.Or(svc.Active, svc.Revision)}
	}
	return slices.Compact([]int{newest.From, newest.To})
}
