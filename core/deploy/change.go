package deploy

import (
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/ensembles"
	"github.com/instarhq/instar/core/deploy/rights"
	"github.com/instarhq/instar/core/state"
)

// Change makes a set the desired state, in one transaction for all of its services. Applies, commits from Git, patches,
// returns to checkpoints, copies of environments and new values of secrets are all a Change.
type Change struct {
	Meta    core.Meta // its verb says how policies see the change: see changeKinds
	Set     core.Set
	Reason  string              // of the rollouts
	Request core.RolloutRequest // has the facts of Reason; zero: no logic needs them
	// Derived says that instar has made the set from stored revisions, so it skips the stage complete.
	Derived bool
	// Signatures of the artifacts that are newer than the stored ones. The stage complete searches them.
	Signatures admission.Signatures
	// Expect has the Seq of each service for which a plan was made. If another revision or count is desired since, the
	// error is CodeConflict.
	Expect map[string]uint64
	Prunes []string // for a plan: the services that the same transaction will delete
	Quiet  bool     // a refusal by policies is not stored

	// inScope says that the command has checked the caller's right to the services, by something that it has removed
	// from the state since. Only the engine's own commands can say so.
	inScope bool

	// The results of the stage complete:
	isComplete bool
	values     []core.SecretValue  // new values of declared secrets; in a plan they are not encrypted
	warnings   map[string][]string // of the drivers about the artifacts, by service

	addressWarnings map[string][]string // of the nodes, by address
	found           []foundVolume       // data that services take over

	origins        map[string]string                // of uploaded artifacts, by service
	images         map[string]*core.Image           // by service; only for a plan
	sentSignatures map[core.Digest][]core.Signature // that came with uploads
}

// The stages of a change, in their order. complete asks drivers and registries, so it runs before the transaction.
// A plan passes them all. Something new that every change needs is a new step here, or a new entry in rules.
var (
	stageComplete = stage{
		authorize, normalise, checkNewAddresses, pinArtifacts, pinUploads, checkUsers, askDrivers, findSignatures,
		checkEnsembles, describeImages, checkMovedVolumes, findOutsideData, sealValues,
	}
	stagePlan = stage{
		planDeclaredSecrets, putFoundVolumes, keepDerived, planServices, checkExpected, markDropped, planEnvironments,
	}
	stageAdmit = stage{admitPlan}
	stageWrite = stage{putAddresses, putSignatures, beginRollouts, putReaders, checkTxSize}
)

func checkEnsembles(ctx context.Context, a *attempt) error {
	return ensembles.Check(ctx, a.r, &a.Set, a.warnings)
}

// stage is a list of steps. The first error ends the change.
type stage []func(context.Context, *attempt) error

// attempt is one pass of a change through stages. A transaction that meets a conflict makes another one.
type attempt struct {
	Change
	engine   *Engine
	r        state.Reader
	tx       *state.Tx // nil: in the stage complete
	onlyPlan bool      // the transaction will be discarded

	plan     core.Plan
	declared []string            // the services that the change names; planEnvironments may add others
	joined   *environments       // from planEnvironments
	asked    *admission.Proposal // from admitPlan
	rollouts []string            // from beginRollouts
}

func (a *attempt) run(ctx context.Context, stages ...stage) error {
	ctx = rights.WithMembers(ctx, a.engine.state, a.Set.Services...)
	for _, step := range slices.Concat(stages...) {
		if err := step(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// Preview returns the plan of a change, with the verdicts of policies. It makes the change in a transaction that it
// discards, so it fails where the change would.
func (e *Engine) Preview(ctx context.Context, c Change) (core.Plan, error) {
	c, err := e.complete(ctx, c, true)
	if err != nil {
		return core.Plan{}, err
	}
	a := &attempt{Change: c, engine: e, onlyPlan: true}
	err = e.state.Rehearse(func(tx *state.Tx) error { return a.runIn(ctx, tx) })
	if err != nil && !warnOfWait(&a.plan, err) {
		return core.Plan{}, err
	}
	return a.plan, nil
}

// runIn runs the stages of a complete change in a transaction.
func (a *attempt) runIn(ctx context.Context, tx *state.Tx) error {
	if err := state.CheckNotFrozen(tx); err != nil {
		return err
	}
	a.r, a.tx = tx, tx
	return a.run(ctx, stagePlan, stageAdmit, stageWrite)
}

// Submit makes a change in a transaction of its own. The answer also has the rollouts in progress that earlier requests
// have begun for its services.
func (e *Engine) Submit(ctx context.Context, c Change) (core.Applied, error) {
	c, err := e.Complete(ctx, c)
	if err != nil {
		return core.Applied{}, err
	}
	applied, err := e.Execute(ctx, c.Meta, func(tx *state.Tx) (core.Applied, error) { return e.SubmitIn(ctx, tx, c) })
	if err != nil {
		return core.Applied{}, err
	}
	applied.Revision = 0
	addCurrentRollouts(e.state.View(), &applied, &c.Set)
	return applied, nil
}

// Complete returns a change after the stage complete, for SubmitIn.
func (e *Engine) Complete(ctx context.Context, c Change) (Change, error) {
	return e.complete(ctx, c, false)
}

func (e *Engine) complete(ctx context.Context, c Change, onlyPlan bool) (Change, error) {
	if c.Derived {
		return c, nil
	}
	a := &attempt{Change: c, engine: e, r: e.state.View(), onlyPlan: onlyPlan}
	a.Set = ensembles.Expand(a.r, a.Set)
	err := a.run(ctx, stageComplete)
	a.isComplete = err == nil
	return a.Change, err
}

// SubmitIn makes a change in the transaction of a command. The change must be derived, or come from Complete.
func (e *Engine) SubmitIn(ctx context.Context, tx *state.Tx, c Change) (core.Applied, error) {
	if !c.Derived && !c.isComplete {
		return core.Applied{}, core.Errorf(core.CodeInternal, "%s: the change is not complete", c.Meta.Verb)
	}
	a := &attempt{Change: c, engine: e}
	if err := a.runIn(ctx, tx); err != nil {
		return core.Applied{}, err
	}
	return core.Applied{Rollouts: a.rollouts, Plan: &a.plan}, nil
}

// SubmitDerived is SubmitIn for a set that instar has made from stored revisions. reason is that of the rollouts.
func (e *Engine) SubmitDerived(
	ctx context.Context, tx *state.Tx, meta core.Meta, set core.Set, reason string,
) (core.Applied, error) {
	return e.SubmitIn(ctx, tx, Change{Meta: meta, Set: set, Reason: reason, Derived: true})
}

// addCurrentRollouts adds the rollouts in progress of the set's services to the answer, also those that an earlier
// request has begun.
func addCurrentRollouts(view state.Reader, applied *core.Applied, set *core.Set) {
	known := map[string]bool{}
	for _, id := range applied.Rollouts {
		service, _, _ := strings.Cut(id, "/")
		known[service] = true
	}
	for i := range set.Services {
		name := set.Services[i].Name
		if id := state.CurrentRollout(view, name); id != "" && !known[name] {
			applied.Rollouts = append(applied.Rollouts, id)
		}
	}
}
