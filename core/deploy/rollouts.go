package deploy

import (
	"context"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/core/state"
)

// Abort aborts a rollout in progress. Before the switch it fails; after the switch it is rolled back. If the rollout
// has ended in one of these ways already, nothing changes.
func (e *Engine) Abort(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	service, _, _ := strings.Cut(id, "/")
	return e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		r, ok := state.Rollouts.Get(s.Tx, id)
		switch {
		case !ok:
			return rollout.Change{}, core.Errorf(core.CodeNotFound, "no rollout %q", id).
				WithObject(core.KindRollout, id).WithHint("`instar rollout list` lists the rollouts")
		case r.Phase == core.RolloutRolledBack, r.Phase == core.RolloutFailed && r.SwitchedAt.IsZero():
			note := fmt.Sprintf("rollout %s has already ended: %s", id, r.Phase)
			return rollout.Change{Service: s.View.Service, Goal: s.View.Service.Active, Note: note}, nil
		case r.Phase.Over():
			return rollout.Change{}, core.Errorf(core.CodeConflict, "rollout %s has already ended: %s", id, r.Phase).
				WithObject(core.KindRollout, id).WithHint("%s", undo.Advice(&r, &s.View.Service))
		}
		s.asked.Kind, s.asked.Ends = admission.KindRollback, []string{service}
		if err := e.admit(s.Tx, s.asked); err != nil {
			return rollout.Change{}, err
		}
		return rollout.Abort(*s.View, "abort requested by "+meta.Principal)
	})
}

// PauseRollout keeps a canary in its current step.
func (e *Engine) PauseRollout(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	return e.changeRollout(ctx, meta, id, rollout.Pause)
}

// ResumeRollout ends a pause, or a step that lasts until an operator ends it.
func (e *Engine) ResumeRollout(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	return e.changeRollout(ctx, meta, id, rollout.Resume)
}

// PromoteRollout ends the current step of a canary. With full the new revision gets every request.
func (e *Engine) PromoteRollout(ctx context.Context, meta core.Meta, id string, full bool) (core.Applied, error) {
	return e.changeRollout(ctx, meta, id, func(v rollout.View, by string) (rollout.Change, error) {
		return rollout.Promote(v, full, by)
	})
}

// ApproveRollout approves the current step of a rollout, or rejects the new revision.
func (e *Engine) ApproveRollout(ctx context.Context, meta core.Meta, id string, reject bool) (core.Applied, error) {
	return e.changeRollout(ctx, meta, id, func(v rollout.View, by string) (rollout.Change, error) {
		return rollout.Approve(v, core.Approval{By: by, Reason: meta.Reason, Rejected: reject}, e.now())
	})
}

// changeRollout changes the rollout in progress of a service.
func (e *Engine) changeRollout(
	ctx context.Context, meta core.Meta, id string, change func(v rollout.View, by string) (rollout.Change, error),
) (core.Applied, error) {
	service, _, _ := strings.Cut(id, "/")
	return e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		r, ok := state.Rollouts.Get(s.Tx, id)
		if !ok {
			return rollout.Change{}, core.Errorf(core.CodeNotFound, "no rollout %q", id).
				WithObject(core.KindRollout, id).WithHint("`instar rollout list` lists the rollouts")
		}
		if r.Phase.Over() {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "rollout %s has already ended: %s", id, r.Phase).
				WithObject(core.KindRollout, id).
				WithHint("`instar rollout list %s -active` shows the current one", service)
		}
		return change(*s.View, meta.Principal)
	})
}
