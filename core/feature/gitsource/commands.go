package gitsource

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// admitSource normalises and checks the declaration of a source, with its keys and secrets.
func admitSource(r state.Reader, d core.DeclaredSource) (core.DeclaredSource, error) {
	d, err := spec.AdmitSource(d)
	if err != nil {
		return d, err
	}
	if _, err := git.ParseKeys(d.Spec.SignedBy); err != nil {
		return d, core.Errorf(core.CodeInvalid, "source %q, signed_by: %w", d.Name, err)
	}
	if _, err := git.ParseKeys(d.Spec.HostKeys); err != nil {
		return d, core.Errorf(core.CodeInvalid, "source %q, host_keys: %w", d.Name, err)
	}
	for _, name := range d.Spec.Secrets() {
		switch s, _ := state.Secrets.Get(r, name); {
		case s.Value == 0:
			return d, core.Errorf(core.CodeNotFound, "source %q uses the secret %q, which has no value", d.Name, name).
				WithObject(core.KindSecret, name).WithHint("set it first: instar secret set %s < FILE", name)
		case len(s.Services) > 0:
			return d, core.Errorf(core.CodeConflict,
				"source %q cannot use the secret %q: services may read it, and their deployers may change it", d.Name, name).
				WithObject(core.KindSecret, name).WithHint("set a separate secret, without -service")
		}
	}
	if d.Spec.Compose != nil {
		return d, state.CheckLevel(r, "a source with a compose block", core.LevelOutcomes)
	}
	return d, state.CheckLevel(r, "a source", core.LevelDelivery)
}

// PutSource creates or changes a source.
func (f *Feature) PutSource(ctx context.Context, meta core.Meta, declared core.DeclaredSource) (core.Receipt, error) {
	return f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		d, err := admitSource(tx, declared)
		if err != nil {
			return err
		}
		source, exists := state.Sources.Get(tx, d.Name)
		if !exists || len(spec.DiffSource(&source.Spec, &d.Spec)) > 0 {
			source.Format, source.Name, source.Spec = core.Format, d.Name, d.Spec
			putGeneration(tx, source)
		}
		return nil
	})
}

// putGeneration stores the next generation of a source. It also writes the status, so that a concurrent ApplyCommit
// gets a conflict.
func putGeneration(tx *state.Tx, source core.Source) {
	source.Generation++
	status, _ := state.SourceStates.Get(tx, source.Name)
	status.Format, status.Name, status.Reporting, status.Planning = core.Format, source.Name, nil, nil
	state.Sources.Put(tx, source.Name, source)
	state.SourceStates.Put(tx, source.Name, status)
}

// SyncSource makes the leader apply the branch of a source now, also if it has applied the same commit before.
func (f *Feature) SyncSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return f.updateSource(ctx, meta, name, func(tx *state.Tx, source core.Source) error {
		if source.Paused != "" {
			return core.Errorf(core.CodeConflict, "source %q is paused by %s", name, source.Paused).
				WithObject(core.KindSource, name).WithHint("instar source resume %s", name)
		}
		putGeneration(tx, source)
		return nil
	})
}

// PauseSource stops applying the branch of a source.
func (f *Feature) PauseSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return f.setPaused(ctx, meta, name, true)
}

// ResumeSource applies the branch of a paused source again.
func (f *Feature) ResumeSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return f.setPaused(ctx, meta, name, false)
}

func (f *Feature) setPaused(ctx context.Context, meta core.Meta, name string, pause bool) (core.Receipt, error) {
	return f.updateSource(ctx, meta, name, func(tx *state.Tx, source core.Source) error {
		if pause == (source.Paused != "") {
			return nil
		}
		source.Paused = ""
		if pause {
			source.Paused = meta.Principal
		}
		putGeneration(tx, source)
		return nil
	})
}

// DeleteSource deletes a source. Its services keep running.
func (f *Feature) DeleteSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return f.updateSource(ctx, meta, name, func(tx *state.Tx, _ core.Source) error {
		state.Sources.Delete(tx, name)
		state.SourceStates.Delete(tx, name)
		return nil
	})
}

func (f *Feature) updateSource(
	ctx context.Context, meta core.Meta, name string, change func(*state.Tx, core.Source) error,
) (core.Receipt, error) {
	return f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		source, exists := state.Sources.Get(tx, name)
		if !exists {
			return core.Errorf(core.CodeNotFound, "no source named %q", name).WithObject(core.KindSource, name).
				WithHint("`instar source list` lists the sources")
		}
		return change(tx, source)
	})
}

// Notify authenticates a webhook, and polls its source now. An anonymous caller does not learn which sources exist.
func (f *Feature) Notify(ctx context.Context, name string, hook forge.Webhook) error {
	source, _ := state.Sources.Get(f.State.View(), name)
	secret, err := f.readSecret(ctx, source.Spec.WebhookSecret)
	if err != nil {
		f.Logger.Debug("cannot authenticate a webhook", "source", name, "error", err)
	}
	if !hook.IsAuthentic(secret) {
		return core.Errorf(core.CodeDenied, "no source named %q has a webhook with this secret", name).
			WithHint("the secret in the forge must be the value of the secret that webhook_secret names")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if fl := f.followers[name]; fl != nil { // otherwise it polls when it starts
		fl.wakeBranch.send()
		fl.wakePlans.send()
	}
	return nil
}

// PlanSource returns what declaring a source would change, in the source and in the services.
func (f *Feature) PlanSource(ctx context.Context, d core.DeclaredSource) (core.SourcePlan, error) {
	d, err := admitSource(f.State.View(), d)
	if err != nil {
		return core.SourcePlan{}, err
	}
	out := core.SourcePlan{Source: d.Name, Action: core.ActionCreate, Diff: spec.DiffSource(nil, &d.Spec)}
	if stored, exists := state.Sources.Get(f.State.View(), d.Name); exists {
		out.Action, out.Diff = core.ActionUpdate, spec.DiffSource(&stored.Spec, &d.Spec)
		if len(out.Diff) == 0 {
			out.Action = core.ActionNone
		}
	}
	fl := newFollower(f, core.Source{Name: d.Name, Spec: d.Spec}, 0)
	defer fl.http.CloseIdleConnections()
	if err := fl.runRound(ctx, func(ctx context.Context) error { return fl.planBranch(ctx, &out) }); err != nil {
		out.Error = explanation(newRefusal(core.Commit{}, err))
	}
	return out, nil
}
