package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// guardEvery is how often a worker looks whether its instance needs a guard. That also depends on other services.
const guardEvery = time.Second

// Fences gives instances the guards that end them before a failover; core/node/volumes/fence implements it.
type Fences interface {
	Confirm(ctx context.Context) error
	Deadline(service string) (deadline time.Duration, mayRun bool)
	Arm(ctx context.Context, inst *core.Instance, cgroup string, deadline time.Duration) error
	IsArmed(instance string) bool
	HasKilled(instance string) bool
}

// needsGuard reports whether the leader may start the instance's service elsewhere without an operator.
func (w *worker) needsGuard() bool {
	g, _ := state.ReplicatedOf(w.agent.view(), w.instance().Service)
	return w.agent.cfg.Fences != nil && g.IsAuto()
}

// askForTime sets the deadline with which the instance would get its guard. After an error it must not be created.
func (w *worker) askForTime(ctx context.Context) error {
	if !w.needsGuard() {
		return nil
	}
	fences := w.agent.cfg.Fences
	err := fences.Confirm(ctx)
	if err != nil {
		return &notCurrentError{err}
	}
	deadline, mayRun := fences.Deadline(w.instance().Service)
	if !mayRun {
		return &inUseError{"its volumes are failing over to another node"}
	}
	w.deadline = deadline
	return nil
}

// guardCreated gives a new instance its guard, if it needs one. It reports whether the instance has one. The leader
// does not fail over by itself while an instance has none.
func (w *worker) guardCreated(ctx context.Context) bool {
	if !w.needsGuard() {
		return false
	}
	err := w.askForTime(ctx) // Create may have taken long
	if w.deadline != 0 {     // without a quorum, the deadline from before Create counts
		err = w.arm(ctx)
	}
	if err != nil && !errors.Is(err, volumes.ErrUnsettled) {
		w.log.Warn("the instance has no guard, so a failover needs an operator", "error", err)
	}
	return err == nil
}

func (w *worker) arm(ctx context.Context) error {
	cgroup, err := w.findCgroup(ctx)
	if err != nil {
		return err
	}
	inst := w.instance()
	return w.agent.cfg.Fences.Arm(ctx, &inst, cgroup, w.deadline)
}

// keepGuarded follows changes of failover while the instance runs. Package fence ends a guard when the store knows
// that the instance has none.
func (w *worker) keepGuarded(ctx context.Context) {
	inst, fences := w.instance(), w.agent.cfg.Fences
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if fences == nil || len(revision.Spec.Volumes) == 0 {
		return
	}
	pause := retry.Backoff{First: guardEvery, Most: time.Minute}
	for pause.Wait(ctx) == nil && !fences.HasKilled(w.id) {
		needs := w.needsGuard()
		has := needs && (fences.IsArmed(w.id) || w.askForTime(ctx) == nil && w.arm(ctx) == nil)
		if has == needs {
			pause.Reset()
		}
		w.mu.Lock()
		isNew := w.status.Guarded != has
		w.mu.Unlock()
		if isNew && ctx.Err() == nil {
			w.advance(0, func(s *core.InstanceStatus) { s.Guarded = has })
		}
	}
}

// withFence returns the message about the end of an instance, or a better one if its guard has killed it.
func (w *worker) withFence(message string) string {
	if w.agent.cfg.Fences == nil || !w.agent.cfg.Fences.HasKilled(w.id) {
		return message
	}
	return fmt.Sprintf(`%s: it has failover = "auto", and node %s was not in touch with a quorum in time`,
		message, w.agent.cfg.Node)
}
