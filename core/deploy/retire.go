package deploy

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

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
				return applied, state.ErrNoService(name)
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
	if caller.Role == core.AccessDeployer && !admission.MayChangeOrOwns(r, caller, service) {
		return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose warm revision would end, too",
			caller.Principal, service).WithObject(core.KindService, service).
			WithHint("an administrator can give you a token that names all services of the environment")
	}
	if id := state.CurrentRollout(r, service); id != "" {
		return core.Errorf(core.CodeConflict, "rollout %s is in progress, and may need the old revision", id).
			WithObject(core.KindRollout, id).WithHint("wait until it has ended: %s", core.Command("rollout watch", id))
	}
	return nil
}
