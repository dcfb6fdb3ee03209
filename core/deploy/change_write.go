package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// The steps of the stage write put an admitted change into its transaction.

// beginRollouts stores environments, configs and revisions, and begins the rollouts.
func beginRollouts(_ context.Context, a *attempt) error {
	w := planning.NewWriter(a.engine.now())
	together := a.joined.begin(a.tx, w)
	for _, i := range a.asked.Order() {
		d := &a.Set.Services[i]
		start := rollout.Start{
			Kind: core.RolloutDeploy, Reason: a.Reason, Request: a.Request, Author: a.Meta.Principal,
			Environment: together[d.Name],
		}
		begun, err := applyService(w, a.tx, d, &a.plan.Services[i], a.Set.Configs, start)
		if err != nil {
			return err
		}
		a.rollouts = append(a.rollouts, begun...)
	}
	return nil
}

// applyService writes the planned changes of one service, and returns the rollouts that it begins.
func applyService(
	w *planning.Writer, tx *state.Tx, d *core.Declared, sp *core.ServicePlan, configs []core.Config, start rollout.Start,
) ([]string, error) {
	view, exists := planning.View(tx, d.Name, tx.Seq())
	unproven := rollout.HasFailedBake(&view) && sp.To == view.Service.Active
	if sp.Action == core.ActionNone && !unproven {
		return nil, nil
	}
	if d.Scale != nil || d.NoScale && state.Scalings.Seq(tx, d.Name) != 0 {
		PutScaling(tx, d.Name, d.Scale, w.Now)
	}
	if d.Patch != nil || d.NoPatch && state.Patchings.Seq(tx, d.Name) != 0 {
		putPatching(tx, d.Name, d.Patch, w.Now)
	}
	if !exists {
		view.Service = core.Service{Format: core.Format, Name: d.Name}
	}
	view.Specs[sp.To] = &d.Spec
	if sp.Action == core.ActionCreate || sp.Action == core.ActionUpdate {
		putConfigs(tx, &d.Spec, configs)
		planning.PutRevision(tx, d, sp, w.Now)
	}
	var change rollout.Change
	var err error
	switch {
	case unproven:
		change, err = rollout.RepeatBake(view, sp.Count, start.Reason, w.Now)
	case sp.Action == core.ActionScale:
		change, err = rollout.Scale(view, sp.Count)
		if r := change.Ended; r != nil && r.LeadsTo() == sp.To && r.To == sp.To && r.SwitchedAt.IsZero() {
			change.Ended = nil // the count is declared for the new revision, not for the one that serves
		}
	default:
		start.To, start.Count = sp.To, sp.Count
		change, err = rollout.Begin(view, start, w.Now)
	}
	if err != nil {
		return nil, err
	}
	change.Service.Revisions = max(change.Service.Revisions, sp.To)
	change.Service.IgnoreErrors = d.IgnoreErrors
	w.Advance(tx, view, change)
	if change.Begun == nil {
		return nil, nil
	}
	return []string{change.Begun.ID()}, nil
}

// putConfigs stores the mounted configs of a spec that are not stored yet.
func putConfigs(tx *state.Tx, s *core.Spec, configs []core.Config) {
	for _, m := range s.Mounts {
		for i := range configs {
			c := &configs[i]
			id := core.ConfigID(c.Name, c.Digest)
			if c.Name == m.Config && c.Digest == m.Digest && state.Configs.Seq(tx, id) == 0 {
				put := *c
				put.Format = core.Format
				state.Configs.Put(tx, id, put)
			}
		}
	}
}

// putReaders stores the caller that has declared the artifact of a service with automatic patching. Patches read the
// source of the artifact with its rights.
func putReaders(ctx context.Context, a *attempt) error {
	if a.Derived {
		return nil
	}
	caller := identity.CallerOf(ctx)
	reader := core.SourceReader{Administrator: caller.IsLocalAdmin(), Node: caller.Via}
	for _, service := range a.declared {
		p, patched := state.Patchings.Get(a.tx, service)
		if patched && p.Reader != reader && actionOf(&a.plan, service) != core.ActionNone {
			p.Reader = reader
			state.Patchings.Put(a.tx, service, p)
		}
	}
	return nil
}

func checkTxSize(_ context.Context, a *attempt) error {
	if a.tx.Size() <= core.MaxTxnBytes {
		return nil
	}
	return core.Errorf(core.CodeTooLarge, "applying %d services needs %d bytes, and one transaction can have at most %d",
		len(a.Set.Services), a.tx.Size(), core.MaxTxnBytes).WithHint(spec.SmallerSet)
}

// Writes returns the kinds that a change of services writes or deletes, and more. A loop that applies changes declares
// them.
func Writes(more ...core.Kind) []core.Kind {
	kinds := planning.Writes(core.KindEnvironment, core.KindSecret, core.KindSecretValue, core.KindRefusal)
	return append(kinds, more...)
}
