package agent

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/scrub"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// slowAfter is the time after which a running step is reported as a phase.
const slowAfter = time.Second

// worker manages one instance of this node, from its record in the store until the backend has nothing of it. One
// goroutine performs the steps one after the other. It gets new information through observe, markMissing, setDesired
// and setVerdict.
type worker struct {
	joinToken string // of a machine of a pool; only the goroutine that creates it has it

	id     string
	agent  *Agent
	target *computeTarget
	log    hclog.Logger
	wake   chan struct{} // receives a value when there is new information

	activeCtx context.Context // while this node manages the instance's target
	// wantedCtx ends when the instance must be destroyed, droppedCtx when the store has deleted it.
	wantedCtx, droppedCtx context.Context
	unwant, drop          context.CancelFunc

	turn   chan struct{} // closed when the instance need not wait for the end of others
	turned sync.Once
	began  time.Time // end of that wait; used only by run's goroutine

	stops atomic.Bool   // the instance must stop with its machine, whatever its desired state is
	done  chan struct{} // closed when run has returned

	hidden atomic.Pointer[archive.Hider]  // see hider
	pieces atomic.Pointer[scrub.Scrubber] // of the same secrets; set before hidden

	rollCalls chan time.Time // see passRollCall

	freezes  health.Freezes // for snapshots of volumes
	freezing sync.Mutex     // a snapshot and the round of a copy take turns
	deadline time.Duration  // see askForTime; used by create, and then by keepGuarded

	mu      sync.Mutex
	inst    core.Instance
	status  core.InstanceStatus
	seen    *sdk.Instance   // latest state from the driver, not handled yet
	missing bool            // the driver did not list it
	verdict *health.Verdict // latest result of the health checks, not handled yet
}

func newWorker(
	ctx context.Context, a *Agent, c *computeTarget, inst core.Instance, status core.InstanceStatus,
) *worker {
	w := &worker{
		id: inst.ID, agent: a, target: c, log: c.log.With("instance", inst.ID),
		wake: make(chan struct{}, 1), turn: make(chan struct{}), done: make(chan struct{}), inst: inst, status: status,
		activeCtx: ctx, rollCalls: make(chan time.Time, 1),
	}
	w.droppedCtx, w.drop = context.WithCancel(ctx)
	w.wantedCtx, w.unwant = context.WithCancel(w.droppedCtx)
	w.status.Format, w.status.ID = core.Format, inst.ID
	w.status.Service, w.status.Node, w.status.Run = inst.Service, inst.Node, inst.Run
	if w.status.Phase == 0 {
		w.status.Phase = core.InstancePlaced
	}
	w.setDesired(inst)
	return w
}

// run creates the instance, watches it, and destroys it when that is desired. It returns at the end, or when a context
// ends.
func (w *worker) run() {
	defer close(w.done)
	if w.agent.cfg.Stopped[w.id] || w.isShutDown() {
		w.stop()
	}
	if w.phase() < core.InstanceRunning && !w.stops.Load() {
		w.inheritOpenPort()
		w.awaitNeeds(w.wantedCtx)
		w.create(w.wantedCtx)
	}
	recording := w.record()
	if recording != nil {
		defer recording.Close()
	}
	if w.isServing() && !w.stops.Load() && !w.currentStatus().Completed {
		w.serve(w.wantedCtx)
	}
	<-w.wantedCtx.Done()
	if w.instance().Desired == core.DesiredDestroy || w.stops.Load() {
		w.destroy(w.droppedCtx, recording)
	}
}

// release frees the contexts.
func (w *worker) release() { w.unwant(); w.drop() }

// setDesired passes a new desired state to the worker.
func (w *worker) setDesired(inst core.Instance) {
	w.mu.Lock()
	w.inst = inst
	w.passRollCall()
	w.mu.Unlock()
	if !inst.Waits {
		w.turned.Do(func() { close(w.turn) })
	}
	if inst.Desired == core.DesiredDestroy {
		w.unwant()
	}
}

// observe passes the state of the instance at the driver to the worker.
func (w *worker) observe(inst sdk.Instance) {
	w.mu.Lock()
	if inst.State == sdk.StateDestroyed {
		w.missing = true
	} else {
		w.seen = &inst
	}
	w.mu.Unlock()
	w.wakeUp()
}

// markMissing records that the driver did not list the instance.
func (w *worker) markMissing() {
	w.mu.Lock()
	w.missing = true
	w.mu.Unlock()
	w.wakeUp()
}

func (w *worker) setVerdict(v health.Verdict) {
	w.mu.Lock()
	w.verdict = &v
	w.mu.Unlock()
	w.wakeUp()
}

func (w *worker) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *worker) instance() core.Instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inst
}

func (w *worker) phase() core.InstancePhase {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status.Phase
}

// isServing reports whether the instance was created and has not ended.
func (w *worker) isServing() bool {
	p := w.phase()
	return p >= core.InstanceRunning && p < core.InstanceDestroying
}

// advance changes the status and reports it; phase 0 keeps the phase. Phases only increase: a change to an earlier
// phase is too late, and is ignored.
func (w *worker) advance(phase core.InstancePhase, change func(*core.InstanceStatus)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	phase = cmp.Or(phase, w.status.Phase)
	if phase < w.status.Phase {
		return
	}
	w.status.Phase = phase
	w.status.Updated = time.Now().UTC()
	if change != nil {
		change(&w.status)
	}
	if phase > core.InstanceCreating {
		w.status.Fetch, w.status.Prepared = nil, false
	}
	if phase >= core.InstanceDestroying {
		w.status.Healthy, w.status.HealthySince = false, time.Time{}
	}
	w.agent.reporter.Report(w.observation(w.status))
}

// reportFetch reports the progress of the instance's fetch. nil: the fetch has ended, which the next report will show.
func (w *worker) reportFetch(f *core.Fetch) {
	if f == nil {
		w.mu.Lock()
		w.status.Fetch = nil
		w.mu.Unlock()
		return
	}
	w.advance(core.InstanceCreating, func(s *core.InstanceStatus) { s.Fetch = f })
}

// observation returns the report of a status. It is written only if the store still has the instance then.
func (w *worker) observation(status core.InstanceStatus) report.Observation {
	size := 512 + len(status.Undestroyed)
	if status.SlowStart != nil {
		size += len(jsonOf(status.SlowStart))
	}
	if status.Failure != nil {
		size += len(jsonOf(status.Failure))
	}
	if status.Drift != nil {
		size += len(status.Drift.Message)
	}
	return report.Observation{
		Kind: core.KindInstanceStatus, ID: w.id, Size: size,
		Write: func(tx *state.Tx) {
			if w.target.shared && w.activeCtx.Err() != nil {
				return // another node may manage it now
			}
			stored, _ := state.InstanceStatuses.Get(tx, w.id)
			if inst, ok := state.Instances.Get(tx, w.id); ok && inst.Node == status.Node && !repeatsStatus(&stored, status) {
				state.InstanceStatuses.Put(tx, w.id, status)
			}
		},
	}
}

// repeatsStatus reports whether a status says the same as the stored one, at a later time: another attempt has failed
// in the same way.
func repeatsStatus(stored *core.InstanceStatus, status core.InstanceStatus) bool {
	if stored.Phase != status.Phase {
		return false
	}
	status.Updated, status.Unhealthy = stored.Updated, cause.Keep(stored.Unhealthy, status.Unhealthy)
	status.Undestroyed = cause.Keep(stored.Undestroyed, status.Undestroyed)
	if stored.Failure != nil && status.Failure != nil {
		failure := *status.Failure
		failure.Message = cause.Keep(stored.Failure.Message, failure.Message)
		status.Failure = &failure
	}
	return string(jsonOf(stored)) == string(jsonOf(status))
}

// reportIfSlow reports a phase after slowAfter, unless the returned function is called before.
func (w *worker) reportIfSlow(phase core.InstancePhase) func() bool {
	return time.AfterFunc(slowAfter, func() { w.advance(phase, nil) }).Stop
}

// syncInstance passes the desired state of an instance of this node to its worker, and starts one if necessary.
func (a *Agent) syncInstance(ctx context.Context, view *state.View, id string, inst core.Instance) {
	if inst.Node != a.cfg.Node {
		return
	}
	a.mu.Lock()
	w, ok := a.workers[id]
	a.mu.Unlock()
	if ok {
		w.setDesired(inst)
		return
	}
	status, _ := state.InstanceStatuses.Get(view, id)
	if status.Phase == core.InstanceGone {
		return
	}
	c := a.ensureComputeTarget(ctx, targetKey{inst.Driver, inst.Target})
	active := c.activeContext()
	if active == nil {
		return // runWithLease calls syncInstance when this node gets the lease
	}
	w = newWorker(active, a, c, inst, status)
	a.mu.Lock()
	if _, ok := a.workers[id]; ok {
		a.mu.Unlock()
		w.release()
		return
	}
	a.workers[id] = w
	a.mu.Unlock()
	a.group.Go(func() {
		defer w.release()
		w.run()
	})
}

// dropWorker stops the worker of an instance that the store has deleted. If the backend still has the instance, it is
// an orphan.
func (a *Agent) dropWorker(id string) {
	a.mu.Lock()
	w, ok := a.workers[id]
	delete(a.workers, id)
	a.mu.Unlock()
	if ok {
		w.drop()
	}
}

// obsoleteWorkers returns the instances that have a worker, but are not in the store or are of another node.
func (a *Agent) obsoleteWorkers(view *state.View) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var ids []string
	for id := range a.workers {
		if inst, ok := state.Instances.Get(view, id); !ok || inst.Node != a.cfg.Node {
			ids = append(ids, id)
		}
	}
	return ids
}

// workersOf returns the workers of a target's instances.
func (a *Agent) workersOf(c *computeTarget) []*worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []*worker
	for _, w := range a.workers {
		if w.target == c {
			out = append(out, w)
		}
	}
	return out
}

// workerOf returns the worker of an instance, or nil.
func (a *Agent) workerOf(id string) *worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workers[id]
}
