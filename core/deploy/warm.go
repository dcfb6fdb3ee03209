package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// A revision that was replaced goes on using what it has declared: during the rollout, while it is warm, and until its
// instances have stopped.

// ExplainOldUse completes a refusal whose cause is that a service uses something. If only a replaced revision uses it,
// another apply would not help. Then the refusal names that revision, and its hint says how to end it.
func ExplainOldUse(r state.Reader, refusal *core.Error, service string, uses func(*core.Spec) bool) *core.Error {
	isUsedBy := func(revision int) bool {
		rev, exists := state.Revisions.Get(r, core.RevisionID(service, revision))
		return exists && uses(&rev.Spec)
	}
	svc, _ := state.Services.Get(r, service)
	if svc.Deleting || isUsedBy(svc.Revision) {
		return refusal
	}
	explained, retire := *refusal, fmt.Sprintf("`instar service retire %s -wait`", service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	switch id := CurrentRollout(r, service); {
	case id != "" && slices.ContainsFunc([]int{newest.From, newest.To, svc.Previous}, isUsedBy):
		explained.Message += fmt.Sprintf(", because rollout %s has not ended yet", id)
		return explained.WithHint("wait for it with `instar rollout watch %s`, then end the old revision: %s", id, retire)
	case isUsedBy(svc.Previous):
		explained.Message += fmt.Sprintf(", because revision %d of service %q is warm until %s",
			svc.Previous, service, svc.KeepUntil.Format("2006-01-02 15:04 MST"))
		return explained.WithHint("it runs for a fast rollback, and gets no requests; to end it now: %s", retire)
	}
	for _, inst := range state.Instances.By(r, state.ByService, service) {
		if inst.Run == "" && isUsedBy(inst.Revision) {
			explained.Message += fmt.Sprintf(", because instance %s of the old revision %d has not stopped yet",
				inst.ID, inst.Revision)
			return explained.WithHint("wait for that: %s", retire)
		}
	}
	return refusal
}

// Retire ends the warm revision of a service before its time, and those of its environment that call it. None of them
// gets requests. A later rollback starts new instances.
func (e *Engine) Retire(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	caller := identity.CallerOf(ctx)
	if err := caller.CheckScope(service); err != nil {
		return core.Applied{}, err
	}
	return e.Execute(ctx, meta, func(tx *state.Tx) (applied core.Applied, err error) {
		w := planning.NewWriter(e.now())
		for _, name := range planning.WithWarmCallers(tx, service) {
			view, exists := planning.View(tx, name, tx.Seq())
			if !exists {
				return applied, ErrNoService(name)
			}
			if err := checkRetirable(tx, caller, name); err != nil {
				return applied, err
			}
			if view.Service.Previous == 0 {
				applied.Note = fmt.Sprintf("service %s has no warm revision", name)
				continue
			}
			change := rollout.Change{Service: view.Service}
			change.Service.Previous, change.Service.KeepUntil = 0, time.Time{}
			w.Advance(tx, view, change)
		}
		return applied, nil
	})
}

func checkRetirable(r state.Reader, caller identity.Caller, service string) error {
	if caller.Role == core.AccessDeployer && !mayChangeOrOwns(r, caller, service) {
		return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose warm revision would end, too",
			caller.Principal, service).WithObject(core.KindService, service).
			WithHint("an administrator can give you a token that names all services of the environment")
	}
	if id := CurrentRollout(r, service); id != "" {
		return core.Errorf(core.CodeConflict, "rollout %s is in progress, and may need the old revision", id).
			WithObject(core.KindRollout, id).WithHint("wait until it has ended: instar rollout watch %s", id)
	}
	return nil
}
