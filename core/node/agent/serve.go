package agent

import (
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// serve watches a running instance until it ends or is lost, or ctx ends.
func (w *worker) serve(ctx context.Context) {
	if err := w.checkRoutable(); err != nil {
		w.fail(ctx, core.InstanceFailed, core.Failure{Message: err.Error(), Permanent: true})
		return
	}

	ctx, cancel := context.WithCancel(ctx)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer cancel()
	checks.Go(func() { _, _ = w.hider(ctx) }) // after a restart of the daemon; withoutSecrets reports an error
	checks.Go(func() { w.keepGuarded(ctx) })
	if !w.isTask() {
		checks.Go(func() { w.check(ctx) })
		checks.Go(func() { w.probeMember(ctx) })
		checks.Go(func() { w.reportSlowStart(ctx) })
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		}
		if w.handleNews(ctx) {
			return
		}
	}
}

// check runs the health checks of the instance's revision.
func (w *worker) check(ctx context.Context) {
	w.mu.Lock()
	inst, status := w.inst, w.status
	w.mu.Unlock()
	revision, ok := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if !ok {
		w.log.Error("the revision of an instance is not in the store; its health is not checked")
		return
	}
	w.recoverIP(ctx, &revision.Spec)
	subject := health.Subject{
		Checks: revision.Spec.Health, Addresses: status.Addresses, Routes: revision.Spec.Routes,
		Command: w.newHealthCommand(), Freezes: &w.freezes, AllowLoopback: w.allowLoopback, AllowClosed: w.allowClosed,
		Backend: w.backend(),
		Last:    health.Verdict{Healthy: status.Healthy, Reason: status.Unhealthy, Unreached: status.Unreached},
		Awaited: revision.Spec.Rollout.Strategy == core.StrategyRecreate,
	}
	if revision.Spec.NodePool {
		w.checkMachine(ctx, subject)
		return
	}
	health.Run(ctx, subject, w.setVerdict)
}

// handleNews reports changes from the driver and the health checks. It returns true if the instance has ended.
func (w *worker) handleNews(ctx context.Context) bool {
	w.mu.Lock()
	seen, missing, verdict := w.seen, w.missing, w.verdict
	w.seen, w.missing, w.verdict = nil, false, nil
	w.mu.Unlock()
	switch {
	case seen != nil && seen.State == sdk.StateExited:
		w.exited(ctx, seen.Exit)
		return true
	case missing && w.confirmLost(ctx):
		w.fail(ctx, core.InstanceLost, core.Failure{
			Message: "the driver no longer knows the instance; something outside instar has removed it",
		})
		return true
	case verdict != nil:
		verdict.Reason = w.withBlockedCalls(ctx, verdict.Reason)
		w.reportVerdict(*verdict)
	}
	return false
}

// confirmLost calls Inspect, because the list may have been older than the instance.
func (w *worker) confirmLost(ctx context.Context) bool {
	driver, err := w.target.driver()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	inst, err := driver.Inspect(ctx, w.id)
	if err == nil {
		w.observe(inst)
		return false
	}
	return sdk.CodeOf(err) == sdk.CodeNotFound && ctx.Err() == nil
}

func (w *worker) reportVerdict(v health.Verdict) {
	w.log.Debug("health changed", "healthy", v.Healthy, "reason", v.Reason)
	w.advance(w.phase(), func(s *core.InstanceStatus) {
		s.Healthy, s.Unhealthy, s.HealthySince = v.Healthy, v.Reason, time.Time{}
		s.Unreached = v.Unreached
		if v.Healthy {
			s.HealthySince, s.Verified, s.SlowStart = s.Updated, true, nil
		}
	})
}

// fail reports the end of the instance, with the last lines of its output.
func (w *worker) fail(ctx context.Context, phase core.InstancePhase, f core.Failure) {
	if ctx.Err() != nil {
		return // the daemon stops, or the instance is being destroyed
	}
	if (w.isShutDown() || w.agent.halted.Load()) && !w.isTask() && !w.target.shared {
		w.stop() // it may have ended because a service that it needs has stopped
		return
	}
	f.Message, f.Logs = w.withBlockedCalls(ctx, f.Message), w.lastLines(ctx)
	if w.hasTaskSucceeded() {
		w.log.Debug("task has succeeded")
	} else {
		w.log.Warn("instance ended", "phase", phase, "cause", f.Message)
	}
	w.advance(phase, func(s *core.InstanceStatus) {
		s.Failure, s.Healthy, s.HealthySince = &f, false, time.Time{}
	})
}

// hasTaskSucceeded reports whether the instance is that of a task, and has exited with status 0. Its phase does not say
// that: every instance that ends by itself has the phase "failed".
func (w *worker) hasTaskSucceeded() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status.Exit != nil && *w.status.Exit == core.Exit{}
}
