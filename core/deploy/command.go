package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Update is the transaction of a command. While a restore waits for its approval, it is refused unless its operation
// declares DuringRecovery. If policies refuse the command, Update stores the refusal. Otherwise it is
// state.State.Update: fn may run several times, and a command with a request id is executed once.
func (e *Engine) Update(ctx context.Context, meta core.Meta, fn func(*state.Tx) error) (core.Receipt, error) {
	receipt, err := e.state.Update(state.WithDefaultWriter(ctx), meta, fn)
	e.gate.StoreRefusal(ctx, meta, err)
	return receipt, err
}

// Execute is Update for a command that begins or ends rollouts. A repeated request gets the rollouts of the first one.
func (e *Engine) Execute(
	ctx context.Context, meta core.Meta, fn func(*state.Tx) (core.Applied, error),
) (core.Applied, error) {
	var applied core.Applied
	receipt, err := e.Update(ctx, meta, func(tx *state.Tx) (err error) {
		applied, err = fn(tx)
		return err
	})
	if err != nil {
		return core.Applied{}, err
	}
	if receipt.Replayed {
		return e.firstRollouts(ctx, receipt)
	}
	applied.Receipt = receipt
	return applied, nil
}

// firstRollouts returns the rollouts that the first attempt of a repeated request has begun or aborted.
func (e *Engine) firstRollouts(ctx context.Context, receipt core.Receipt) (core.Applied, error) {
	record, err := e.state.Record(ctx, receipt.Seq)
	if err != nil {
		return core.Applied{}, fmt.Errorf("read the result of the first request: %w", err)
	}
	applied := core.Applied{Receipt: receipt}
	for i := range record.Txn.Ops {
		op := &record.Txn.Ops[i]
		r, ok := state.Rollouts.Decode(op)
		if !ok || op.IfSeq != 0 && (r.AbortAsked == "" || r.Phase == core.RolloutSuperseded) {
			continue // the request has neither begun nor aborted it
		}
		applied.Rollouts, applied.Revision = append(applied.Rollouts, r.ID()), r.LeadsTo()
	}
	return applied, nil
}

// FirstResult returns the object that the first attempt of a repeated request has written.
func FirstResult[T any](
	ctx context.Context, e *Engine, receipt core.Receipt, table state.Table[T],
) (value T, err error) {
	record, err := e.state.Record(ctx, receipt.Seq)
	if err != nil {
		return value, fmt.Errorf("read what the request did the first time: %w", err)
	}
	for i := range record.Txn.Ops {
		if v, ok := table.Decode(&record.Txn.Ops[i]); ok {
			return v, nil
		}
	}
	return value, nil
}

// ServiceTx is the transaction of a command on one service.
type ServiceTx struct {
	Tx   *state.Tx
	View *rollout.View

	engine *Engine
	meta   core.Meta
	asked  *admission.Proposal
}

// UpdateService executes a command on one service, or on each member of an ensemble, if the caller may change it. It
// writes the change that decide returns together with the planner's next step.
func (e *Engine) UpdateService(
	ctx context.Context, meta core.Meta, service string, decide func(*ServiceTx) (rollout.Change, error),
) (core.Applied, error) {
	if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
		return core.Applied{}, err
	}
	var verdicts []core.PolicyVerdict
	update := func(tx *state.Tx, service string) (core.Applied, error) {
		view, ok := planning.View(tx, service, tx.Seq())
		if !ok {
			return core.Applied{}, state.ErrNoService(service)
		}
		s := &ServiceTx{Tx: tx, View: &view, engine: e, meta: meta, asked: admission.NewProposal(ctx, meta)}
		change, err := decide(s)
		verdicts = s.asked.Verdicts
		if err != nil {
			return core.Applied{}, err
		}
		applied := core.Applied{Revision: change.Goal, Note: change.Note}
		switch r := view.Rollout; {
		case change.Note == "":
			if s.asked.Kind == admission.KindRollback {
				applied.Warnings = append(admission.EffectsOfRollback(tx, service, change.Goal), change.Warnings...)
			}
			applied.Rollouts = planning.NewWriter(e.now()).Advance(tx, view, change)
		case r != nil && !r.Phase.Done() && r.LeadsTo() == change.Goal: // nothing to do, but the caller can follow it
			applied.Rollouts = []string{r.ID()}
		}
		return applied, nil
	}

	applied, err := e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		return planning.ForEachNamed(tx, service, func(one string) (core.Applied, error) { return update(tx, one) })
	})
	applied.Policies = verdicts
	return applied, err
}

// Scale returns the change to another count, if it is admitted. The verb of the command must be in changeKinds:
// otherwise a replay of policies would not find a change that begins no rollout.
func (s *ServiceTx) Scale(count int) (rollout.Change, error) {
	svc := &s.View.Service
	if count == svc.Count {
		return rollout.Scale(*s.View, count)
	}
	if !s.asked.Kind.IsScaling() {
		return rollout.Change{}, core.Errorf(core.CodeInternal, "the verb of this command is not declared as scaling")
	}
	for _, revision := range slices.Compact([]int{svc.Active, svc.Revision}) {
		s.asked.Services = append(s.asked.Services, admission.Proposed{
			Name: svc.Name, Action: core.ActionScale, Revision: revision, Count: count, Spec: s.View.Specs[revision],
		})
	}
	err := s.engine.admit(s.Tx, s.asked)
	isOnlyObserved := admission.IsRefusal(err) && s.meta.HasVerb(core.VerbServiceScaleObserve) // that changes nothing
	if err != nil && !isOnlyObserved {
		return rollout.Change{}, err
	}
	return rollout.Scale(*s.View, count)
}

// Rollback returns the change to revision to, if it is admitted; 0: it undoes the newest deploy.
func (s *ServiceTx) Rollback(to int) (rollout.Change, error) {
	service, by := s.View.Service.Name, &s.asked.Requester
	history := admission.RolloutsOf(s.Tx, service)
	planning.AddGoals(s.Tx, s.View, history)
	planning.AddSpec(s.Tx, s.View, to)
	s.View.LacksRoom = planning.LacksRoom(s.Tx, service)
	c, err := rollout.Rollback(*s.View, to, history, by.Request(core.RolloutForRollback), s.engine.now())
	if err != nil {
		return c, err
	}
	back := admission.Proposed{
		Name: service, Action: core.ActionNone, Revision: c.Goal, Count: c.Service.Count, Spec: s.View.Specs[c.Goal],
		Served: rollout.HasServed(history, c.Goal),
	}
	if c.Begun != nil { // otherwise it only aborts the current rollout
		back.Action = core.ActionReturn
		if err := checkRollsBackAlone(s.Tx, service); err != nil {
			return c, err
		}
	}
	s.asked.Kind, s.asked.Services, s.asked.Ends = admission.KindRollback, []admission.Proposed{back}, []string{service}
	return c, s.engine.admit(s.Tx, s.asked)
}
