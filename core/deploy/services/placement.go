package services

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// instanceBytes is the approximate size of a new instance in a record.
const instanceBytes = 512

// placement creates the new instances of one step.
type placement struct {
	*controller
	writer *planning.Writer

	created  []string      // ids of the new instances
	noRoom   place.Refusal // why some have no place
	lacks    int           // their revision
	unplaced int           // their number

	serving *place.Request // for those of them that would serve; nil: none
}

// begin prepares an attempt of the step's transaction, and releases the places of an earlier attempt.
func (p *placement) begin() {
	p.places.release(p.created)
	*p = placement{controller: p.controller}
	p.writer = planning.NewWriter(p.Now())
	p.writer.Budget, p.writer.Create = p.budget, p.create
}

// create creates instances, and returns their number.
func (p *placement) create(tx *state.Tx, view *rollout.View, want rollout.Create) int {
	spec := view.Specs[want.Revision]
	if spec == nil || state.ReplacedSource(tx, view.Service.Name, spec.Volumes...) != "" {
		return 0
	}
	count := want.Count
	if fit := max(1, (p.writer.Budget-tx.Size())/instanceBytes); fit < count {
		count, p.writer.More = fit, true
	}
	service := view.Service.Name
	if count > 1 && planning.NeedsVolumes(tx, service, spec) {
		count, p.writer.More = 1, true // the first one decides where the volumes are, and the others follow
	}
	want.Count = count
	ids, keys, refusal := p.places.take(planning.RequestFor(tx, service, want, spec), planning.ComputeTargets(tx),
		func() string { return randomID(service) })
	p.created = append(p.created, ids...)
	isRefused := len(ids) < count
	if isRefused && (planning.AwaitsShutdown(tx, service, spec) || planning.AwaitsDriver(tx, service, spec)) {
		p.writer.More = false // it waits for a node, not for room; each change of a node plans it again
	} else if isRefused {
		p.noRoom, p.lacks = refusal, want.Revision
		p.writer.More = false
		p.unplaced += count - len(ids)
		if want.Revision == view.Service.Active {
			want.Count = count - len(ids)
			request := planning.RequestFor(tx, service, want, spec)
			p.serving = &request
		}
	}
	if len(keys) > 0 {
		planning.PutVolumes(tx, service, keys[0].Node, spec, p.writer.Now)
	}
	for i, id := range ids {
		state.Instances.Put(tx, id, core.Instance{
			Format: core.Format, ID: id, Service: service, Revision: want.Revision,
			Node: keys[i].Node, Driver: keys[i].Driver, Target: keys[i].Name,
			Desired: core.DesiredRun, Created: p.writer.Now, Waits: want.Waits,
		})
	}
	return len(ids)
}

// endWarm ends the warm revisions beside which instances have no room: any for those that serve, and the service's own
// for those of a new revision.
func (p *placement) endWarm(tx *state.Tx, service string) {
	if p.noRoom == (place.Refusal{}) {
		return
	}
	if p.serving != nil {
		p.unplaced -= planning.MakeRoom(tx, *p.serving)
	}

	svc, _ := state.Services.Get(tx, service)
	r, ok := state.Rollouts.Get(tx, core.RolloutID(service, svc.Rollouts))
	if ok && r.To == p.lacks && rollout.EndWarm(&svc, &r) {
		state.Services.Put(tx, service, svc)
	}
}

// storeUnplaced stores in the service how many of its instances have no place, for status, events, metrics and alerts
// on all nodes. It writes only if the number or a cause changes: the free room changes with every other service.
func (p *placement) storeUnplaced(tx *state.Tx, view *rollout.View, d *rollout.Decision) {
	service, exists := state.Services.Get(tx, view.Service.Name)
	if !exists {
		return
	}
	if p.unplaced > 0 && state.InterruptedAt(tx, service.Name) != "" {
		p.unplaced = 0 // it waits for its node, not for room; so its routes hold requests
	}
	before := cmp.Or(service.Unplaced, &core.Unplaced{})
	isKnown := p.unplaced == before.Instances && (p.unplaced == 0 || before.Causes == p.noRoom.Causes)
	if isKnown || p.unplaced == 0 && len(d.Create) == 0 && isBackingOff(view, p.writer.Now) {
		return
	}
	if p.unplaced == 0 {
		service.Unplaced = nil
	} else {
		next := &core.Unplaced{Instances: p.unplaced, Since: p.writer.Now, Reason: p.noRoom.Text, Causes: p.noRoom.Causes}
		if service.Unplaced != nil {
			next.Since = service.Unplaced.Since
		}
		service.Unplaced = next
	}
	state.Services.Put(tx, service.Name, service)
}

// isBackingOff reports whether new instances wait for a back-off. Then no places were searched.
func isBackingOff(view *rollout.View, now time.Time) bool {
	if b := view.Service.Backoff; b != nil && now.Before(b.Until) {
		return true
	}
	return view.Rollout != nil && view.Rollout.Backoff != nil && now.Before(view.Rollout.Backoff.Until)
}
