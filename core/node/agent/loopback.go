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
		if inst.Revision == svc.Active && status.Verified && status.LoopbackPort == "" {
			return true
		}
	}
	return false
}
