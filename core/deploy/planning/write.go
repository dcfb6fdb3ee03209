package planning

import (
	"iter"
	"reflect"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// MaxBytes is the size of a transaction above which the rest of a decision is written in another one. The parts that
// must be in the first transaction (service, rollout, routes) may exceed it, up to core.MaxTxnBytes.
const MaxBytes = core.MaxTxnBytes - 1<<20

// Writes returns the kinds that a Writer writes or deletes, and more. A loop that uses a Writer declares them.
func Writes(more ...core.Kind) []core.Kind {
	return append([]core.Kind{
		core.KindService, core.KindRollout, core.KindRoute, core.KindRouteStatus, core.KindInstance,
		core.KindInstanceStatus, core.KindTaskRun, core.KindVolume, core.KindVolumeSnapshot,
		// These go with a deleted service.
		core.KindRevision, core.KindConfig, core.KindSignatures, core.KindCheck, core.KindTask, core.KindScaling,
		core.KindDecision, core.KindPatching, core.KindVolumeRestore,
	}, more...)
}

// Writer writes a decision into a transaction, up to Budget. Each attempt of a transaction needs a new Writer.
type Writer struct {
	Now    time.Time
	Budget int // size at which the transaction is full, bytes
	// Create writes new instances, as far as nodes have room and the budget allows, and returns how many. nil: no
	// instances are created.
	Create func(tx *state.Tx, view *rollout.View, c rollout.Create) int

	More bool // part of the decision did not fit
	made int  // number of new instances
}

// NewWriter returns a writer with the budget MaxBytes.
func NewWriter(now time.Time) *Writer { return &Writer{Now: now.UTC().Round(0), Budget: MaxBytes} }

// Full reports whether the transaction is full. If it is, it sets More: the rest needs another transaction.
func (w *Writer) Full(tx *state.Tx) bool {
	if tx.Size() < w.Budget {
		return false
	}
	w.More = true
	return true
}

// Write writes a decision about the service of a view.
func (w *Writer) Write(tx *state.Tx, view *rollout.View, d *rollout.Decision) {
	name := view.Service.Name
	defer w.writeTurn(tx, view, d)
	if d.Service != nil {
		state.Services.Put(tx, name, *d.Service)
	} else {
		defer w.putUnchangedService(tx, view, d)
	}
	if d.Rollout != nil {
		state.Rollouts.Put(tx, d.Rollout.ID(), *d.Rollout)
	}
	finishAdoptions(tx, view, d, w.Now)
	for i := range d.Routes {
		state.Routes.Put(tx, d.Routes[i].Name, d.Routes[i])
	}
	for i := range d.Runs {
		state.TaskRuns.Put(tx, d.Runs[i].ID(), d.Runs[i])
	}
	if d.Snapshot != nil {
		state.VolumeSnapshots.Put(tx, d.Snapshot.ID(), *d.Snapshot)
	}
	for _, route := range d.RemoveRoutes {
		RemoveRoute(tx, route)
	}
	for i := range d.Instances {
		if w.Full(tx) {
			return
		}
		state.Instances.Put(tx, d.Instances[i].ID, d.Instances[i])
	}
	for _, id := range d.Forget {
		if w.Full(tx) {
			return
		}
		state.InstanceStatuses.Delete(tx, id)
		state.Instances.Delete(tx, id)
	}
	for _, c := range d.Create {
		if w.Create != nil && !w.Full(tx) {
			w.made += w.Create(tx, view, c)
		}
	}
	if d.RemoveService {
		w.removeService(tx, name)
	}
}

// putUnchangedService writes the service unchanged if the transaction creates, starts or ends instances, or adds one to
// a route. Of two concurrent transactions that do so, only one is then committed.
func (w *Writer) putUnchangedService(tx *state.Tx, view *rollout.View, d *rollout.Decision) {
	needsGuard := w.made > 0 || changesInstances(view, d) || addsEndpoints(view, d)
	if needsGuard && !d.RemoveService {
		state.Services.Put(tx, view.Service.Name, view.Service)
	}
}

// changesInstances reports whether a decision ends running instances, or starts waiting ones.
func changesInstances(view *rollout.View, d *rollout.Decision) bool {
	i := 0
	for j := range d.Instances { // both are sorted by id
		for i < len(view.Instances) && view.Instances[i].ID != d.Instances[j].ID {
			i++
		}
		if i == len(view.Instances) {
			break
		}
		was := &view.Instances[i]
		if was.Desired == core.DesiredRun && d.Instances[j].Desired != core.DesiredRun || was.Waits && !d.Instances[j].Waits {
			return true
		}
	}
	return false
}

// addsEndpoints reports whether a decision puts an instance into a route, and no route had it. A command that was
// planned before that would destroy the instance without a drain (I5).
func addsEndpoints(view *rollout.View, d *rollout.Decision) bool {
	if len(d.Routes) == 0 {
		return false
	}

	listed := map[string]bool{}
	for i := range view.Routes {
		for id := range drainedEndpoints(&view.Routes[i].Route) {
			listed[id] = true
		}
	}
	for i := range d.Routes {
		for id := range drainedEndpoints(&d.Routes[i]) {
			if !listed[id] {
				return true
			}
		}
	}
	return false
}

// drainedEndpoints yields the instances of a route that need a drain: all but the early ones.
func drainedEndpoints(route *core.Route) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, pool := range route.Pools {
			for _, e := range pool.Endpoints {
				if !e.Early && !yield(e.Instance) {
					return
				}
			}
		}
	}
}

// Advance writes an operator's change and the planner's decision about it, except new instances: the leader creates
// those. It returns the id of the rollout that the change begins or ends.
func (w *Writer) Advance(tx *state.Tx, view rollout.View, change rollout.Change) []string {
	w.writeChange(tx, &view, &change)
	if change.Begun != nil {
		finishAdoptions(tx, &view, &rollout.Decision{}, w.Now) // the loop may not have seen the last session yet
		renewAdoptions(tx, &view, change.Begun)
	}
	view = view.With(change)
	view.Awaits, view.Turn = awaitedAfter(&view, &change), turnInChange(&view)
	view.Handover = readHandover(tx, &view) // for the revision that the change adds
	d := rollout.Plan(view, w.Now)
	w.Write(tx, &view, &d)
	switch {
	case change.Begun != nil:
		return []string{change.Begun.ID()}
	case change.Ended != nil:
		return []string{change.Ended.ID()}
	}
	return nil
}

// writeChange writes the changed service and rollouts of an operator's change.
func (w *Writer) writeChange(tx *state.Tx, view *rollout.View, c *rollout.Change) {
	if !reflect.DeepEqual(c.Service, view.Service) {
		state.Services.Put(tx, c.Service.Name, c.Service)
	}
	for _, r := range []*core.Rollout{c.Ended, c.Begun} {
		if r != nil {
			state.Rollouts.Put(tx, r.ID(), *r)
		}
	}
}
