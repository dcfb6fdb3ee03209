package agent

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/state"
)

// probeMember reports whether a member of an ensemble is ready, and whether it is the primary.
func (w *worker) probeMember(ctx context.Context) {
	inst, status := w.instance(), w.currentStatus()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if revision.Spec.Ensemble == nil {
		return
	}

	subject := health.Subject{Addresses: status.Addresses, Command: w.newHealthCommand(), Freezes: &w.freezes}
	last := health.Role{Ready: status.Ready, Primary: status.Primary, NotReady: status.NotReady, RollCall: status.RollCall}
	health.RunMember(ctx, revision.Spec.Ensemble, subject, last, w.rollCalls, func(role health.Role) {
		w.advance(0, func(s *core.InstanceStatus) {
			if s.Ready && !role.Ready {
				s.ReadyUntil = s.Updated
			}
			s.Ready, s.Primary, s.NotReady, s.RollCall = role.Ready, role.Primary, role.NotReady, role.RollCall
		})
	})
}

// passRollCall gives an unanswered roll call to probeMember, in place of an older one. The caller has the lock.
func (w *worker) passRollCall() {
	if w.inst.RollCall.Equal(w.status.RollCall) {
		return
	}

	select {
	case <-w.rollCalls:
	default:
	}
	w.rollCalls <- w.inst.RollCall
}
