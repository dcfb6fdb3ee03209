package agent

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// core/node/shutdown calls Announce, Halt, Withdraw and Stop, in this order, when the machine shuts down.

const (
	// bootPatience is the time after a boot for which instances wait for the services that they need, and needsPoll how
	// often they look.
	bootPatience = 2 * time.Minute
	needsPoll    = 100 * time.Millisecond

	shutsDown = "its machine shuts down"
)

// Announce publishes that the machine shuts down, or has done so. The leader then replaces the instances on other
// nodes.
func (a *Agent) Announce(s core.Shutdown) {
	a.shutdown.Store(&s)
	select {
	case a.announced <- struct{}{}:
	default:
	}
}

// Halt ends the creation of instances, and accepts that listeners close.
func (a *Agent) Halt() { a.halted.Store(true) }

// Withdraw reports that an instance is about to stop. The leader then drains and destroys it.
func (a *Agent) Withdraw(id string) {
	if w := a.workerOf(id); w != nil {
		w.withdraw()
	}
}

// Stop destroys an instance without the leader, and waits for its end. It returns false if that has not happened,
// such as for an instance that the agent does not manage.
func (a *Agent) Stop(ctx context.Context, id string) bool {
	w := a.workerOf(id)
	if w == nil {
		return false
	}
	w.stop()
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	return w.phase() == core.InstanceGone
}

func (w *worker) withdraw() {
	w.advance(0, func(s *core.InstanceStatus) { s.Shutdown = true })
}

func (w *worker) stop() {
	w.withdraw()
	w.stops.Store(true)
	w.unwant()
}

func (w *worker) isShutDown() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status.Shutdown
}

// hasOlderLeader reports whether the machine shuts down, and the leader may ignore that.
func (a *Agent) hasOlderLeader() bool {
	return a.shutdown.Load() != nil && !state.HasLevel(a.view(), core.LevelShutdown)
}

// addShutdown adds the shutdown to the description of this node. An older leader places nothing at unhealthy targets.
func (a *Agent) addShutdown(node *core.Node) {
	node.Shutdown = a.shutdown.Load()
	if !a.hasOlderLeader() {
		return
	}
	for i := range node.Targets {
		if t := &node.Targets[i]; t.Kind == core.DriverCompute && t.Scope == core.ScopeNode {
			t.Healthy, t.Reason = false, shutsDown
		}
	}
}

// urgeOlderLeader reports urgent drift of all instances, for which an older leader replaces them at once.
func (a *Agent) urgeOlderLeader() {
	if !a.hasOlderLeader() {
		return
	}
	for id := range state.Instances.By(a.view(), state.ByNode, a.cfg.Node) {
		if w := a.workerOf(id); w != nil && !w.target.shared && !w.isTask() && w.isServing() {
			w.advance(0, func(s *core.InstanceStatus) {
				s.Drift = &core.Drift{Message: shutsDown, Since: a.shutdown.Load().Began, Urgent: true}
			})
		}
	}
}

// awaitNeeds waits after a boot until the services that the instance needs serve. Many programs exit without them,
// which would cause back-off. Services that need each other do not wait for each other.
func (w *worker) awaitNeeds(ctx context.Context) {
	a, inst := w.agent, w.instance()
	if !a.cfg.Booted || time.Since(a.started) > bootPatience {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, a.started.Add(bootPatience))
	defer cancel()
	view := a.view()
	revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
	needs := state.Needs(&revision.Spec)
	isAwaited := func(service string) bool {
		now := a.view()
		return state.IsAbsent(now, service, a.isFromBeforeBoot) &&
			!state.CanDoWithout(now, needs, service, a.isFromBeforeBoot)
	}
	for _, service := range needs {
		if service == inst.Service || state.CallsOf(view).Reached(service)[inst.Service] {
			continue
		}
		for isAwaited(service) && w.instance().Desired == core.DesiredRun {
			if retry.Pause(ctx, needsPoll) != nil {
				return
			}
		}
	}
}

// isFromBeforeBoot reports whether the status of an instance may be from before the start of its machine.
func (a *Agent) isFromBeforeBoot(inst *core.Instance) bool {
	w := a.workerOf(inst.ID)
	return inst.Node == a.cfg.Node && (w == nil || !w.target.shared && w.target.compared.Load() == 0)
}
