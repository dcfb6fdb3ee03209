package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/state"
)

// loopbackEvery limits how often a failing check asks the driver where the program listens.
const loopbackEvery = time.Second

// allowLoopback returns a prober that also passes if the program listens only on its own loopback interface. The status
// then names the port.
func (w *worker) allowLoopback(port string, probe health.Prober) health.Prober {
	var asked time.Time
	isInner := w.currentStatus().LoopbackPort == port
	return func(ctx context.Context) error {
		failure := probe(ctx)
		if failure == nil {
			isInner = false
		} else if time.Since(asked) > loopbackEvery {
			asked = time.Now()
			if seen, err := w.findExisting(ctx); err == nil {
				isInner = slices.Contains(seen.LoopbackPorts, port)
			}
		}

		reported := w.currentStatus().LoopbackPort
		switch {
		case !isInner && reported == port:
			w.advance(0, func(s *core.InstanceStatus) { s.LoopbackPort = "" })
			return failure
		case !isInner:
			return failure
		case reported != "":
			return nil
		case w.hasReachableRival(port):
			return fmt.Errorf("the program listens at port.%s only on its own loopback interface, unlike the revision "+
				"that serves; let it listen on 0.0.0.0", port)
		}

		w.advance(0, func(s *core.InstanceStatus) { s.LoopbackPort = port })
		return nil
	}
}

// hasReachableRival reports whether the instance would replace one whose port can be reached (I10).
func (w *worker) hasReachableRival(port string) bool {
	own, view := w.instance(), w.agent.view()
	svc, _ := state.Services.Get(view, own.Service)
	active, _ := state.Revisions.Get(view, core.RevisionID(own.Service, svc.Active))
	isChecked := slices.ContainsFunc(active.Spec.Health, func(c core.HealthCheck) bool { return c.Port == port })
	if own.Revision == svc.Active || !isChecked {
		return false
	}

	for id, inst := range state.Instances.By(view, state.ByService, own.Service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		if inst.Revision == svc.Active && wasReached(&status) {
			return true
		}
	}
	return false
}

// wasReached reports whether an instance has passed its checks with open ports.
func wasReached(s *core.InstanceStatus) bool {
	return s.Verified && s.LoopbackPort == "" && s.ClosedPort == ""
}

// listenWithin is how long a check with allow_closed waits for the program to open its port.
const listenWithin = 20 * time.Second

// allowClosed returns a prober that also passes if the program has never opened a port. The status then names the port.
func (w *worker) allowClosed(port string, probe health.Prober) health.Prober {
	began := time.Now()
	return func(ctx context.Context) error {
		failure, status := probe(ctx), w.currentStatus()
		if status.ClosedPort == port {
			if failure == nil {
				w.advance(0, func(s *core.InstanceStatus) { s.ClosedPort = "" })
			}
			return nil
		}

		isExpected := status.MustListen || wasReached(&status) || time.Since(began) < listenWithin
		if failure == nil || isExpected || w.hasReachableRival(port) {
			return failure
		}
		if status.ClosedPort == "" {
			w.advance(0, func(s *core.InstanceStatus) { s.ClosedPort = port })
		}
		return nil
	}
}

// inheritOpenPort notes that a new instance must open the port that the others have (I10). They may be gone by the time
// of its checks.
func (w *worker) inheritOpenPort() {
	own, view := w.instance(), w.agent.view()
	revision, _ := state.Revisions.Get(view, core.RevisionID(own.Service, own.Revision))
	i := slices.IndexFunc(revision.Spec.Health, func(c core.HealthCheck) bool { return c.AllowClosed })
	if i < 0 {
		return
	}

	isSamePort := func(c core.HealthCheck) bool { return c.Port == revision.Spec.Health[i].Port }
	for id, inst := range state.Instances.By(view, state.ByService, own.Service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		theirs, _ := state.Revisions.Get(view, core.RevisionID(own.Service, inst.Revision))
		if (status.MustListen || wasReached(&status)) && slices.ContainsFunc(theirs.Spec.Health, isSamePort) {
			w.mu.Lock()
			w.status.MustListen = true
			w.mu.Unlock()
			return
		}
	}
}
