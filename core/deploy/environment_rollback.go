package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// newestDeploy returns the newest deploys of an environment's services that switched, or would have switched, together.
func newestDeploy(r state.Reader, is *core.Environment) (deploys []core.Rollout) {
	for _, service := range is.Services {
		for _, roll := range state.Rollouts.By(r, state.ByService, service) {
			if e := roll.Environment; e == nil || e.Name != is.Name || roll.Kind != core.RolloutDeploy {
				continue
			}
			switch {
			case len(deploys) == 0 || roll.Environment.Number > deploys[0].Environment.Number:
				deploys = []core.Rollout{roll}
			case roll.Environment.Number == deploys[0].Environment.Number:
				deploys = append(deploys, roll)
			}
		}
	}
	return deploys
}

// RollbackEnvironment undoes the newest deploy of an environment: the revisions that it has replaced serve again. If
// they are warm, the traffic has moved when it returns. If the deploy is undone already, nothing changes.
func (e *Engine) RollbackEnvironment(ctx context.Context, meta core.Meta, name string) (core.Applied, error) {
	var verdicts []core.PolicyVerdict
	applied, err := e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		asked := &admission.Proposal{Kind: admission.KindRollback, Requester: admission.RequesterOf(ctx, meta)}
		applied, err := e.rollBackTogether(ctx, tx, name, asked)
		verdicts = asked.Verdicts
		return applied, err
	})
	applied.Policies, applied.Revision = verdicts, 0
	return applied, err
}

// rollBackTogether is the transaction of RollbackEnvironment.
func (e *Engine) rollBackTogether(
	ctx context.Context, tx *state.Tx, name string, asked *admission.Proposal,
) (applied core.Applied, err error) {
	is, exists := state.Environments.Get(tx, name)
	if !exists {
		return applied, state.ErrNoEnvironment(name)
	}

	effects := map[string][]string{} // by service, from the state before the rollback
	for _, deploy := range newestDeploy(tx, &is) {
		effects[deploy.Service] = admission.EffectsOfRollback(tx, deploy.Service, deploy.From)
	}

	w := planning.NewWriter(e.now())
	back, err := changeBack(tx, w, &is, asked)
	if err != nil {
		return applied, err
	}
	if len(back) == 0 {
		applied.Note = fmt.Sprintf("the newest deploy of environment %s is undone already, or there was none", name)
		for _, service := range is.Services {
			if id := state.CurrentRollout(tx, service); id != "" {
				applied.Rollouts = append(applied.Rollouts, id)
			}
		}
		return applied, nil
	}
	if err := mayChangeEnvironment(ctx, tx, &is, back); err != nil {
		return applied, err
	}
	if err := e.admit(tx, asked); err != nil {
		return applied, err
	}
	services := slices.Sorted(maps.Keys(back))
	w.AdvanceTogether(tx, services)
	for _, service := range services {
		svc, _ := state.Services.Get(tx, service)
		applied.Rollouts = append(applied.Rollouts, core.RolloutID(service, svc.Rollouts))
		applied.Warnings = append(applied.Warnings, effects[service]...)
	}
	return applied, nil
}

// changeBack aborts the newest deploy of an environment, or begins rollouts to the revisions that it has replaced. It
// returns the services that change, and adds them to the proposal.
func changeBack(
	tx *state.Tx, w *planning.Writer, is *core.Environment, asked *admission.Proposal,
) (map[string]bool, error) {
	back, begun := map[string]bool{}, false
	request := asked.Requester.Request(core.RolloutForRollback)
	for _, deploy := range newestDeploy(tx, is) {
		view, exists := planning.View(tx, deploy.Service, tx.Seq())
		if !exists || view.Service.Deleting || view.Rollout == nil {
			continue
		}
		planning.AddSpec(tx, &view, deploy.From)
		var change rollout.Change
		var err error
		action := core.ActionNone // an abort
		switch current := view.Rollout; {
		case current.ID() == deploy.ID() && !current.Phase.Done():
			change, err = rollout.Abort(view, request.Text())
		case deploy.From == 0 || view.Service.Active != deploy.To || !current.Phase.Done():
			continue // it has nothing to go back to, or is there already
		default:
			action, begun = core.ActionReturn, true
			change, err = rollout.Begin(view, rollout.Start{
				To: deploy.From, Count: view.Service.Count, Kind: core.RolloutRollback, Reason: request.Text(), Request: request,
				Environment: &core.EnvironmentRollout{Name: is.Name, Number: is.Rollouts + 1},
			}, w.Now)
		}
		if err != nil {
			return nil, err
		}
		if change.Note != "" {
			continue
		}
		asked.Services = append(asked.Services, admission.Proposed{
			Name: deploy.Service, Action: action, Revision: deploy.From, Count: view.Service.Count,
			Spec: view.Specs[deploy.From], Served: true,
		})
		w.Advance(tx, view, change)
		back[deploy.Service] = true
	}
	if begun {
		next := *is
		next.Rollouts++
		state.Environments.Put(tx, is.Name, next)
	}
	return back, nil
}

// checkRollsBackAlone refuses to roll back one service of an environment, because the others call its present revision.
func checkRollsBackAlone(r state.Reader, service string) error {
	for name, is := range state.Environments.All(r) {
		if len(is.Services) > 1 && slices.Contains(is.Services, service) {
			return core.Errorf(core.CodeConflict, "service %q switches together with the other services of environment %q",
				service, name).
				WithObject(core.KindEnvironment, name).WithHint("roll all of them back: `%s`",
				core.Command("rollback", "-environment", name))
		}
	}
	return nil
}
