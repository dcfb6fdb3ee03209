package gitsource

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// commitMeta makes the commit the reason of a change.
func commitMeta(source *core.Source, verb core.Verb, commit core.Commit) core.Meta {
	return verb.By(source.Principal(), fmt.Sprintf("%s (commit %s by %s)", commit.Subject, commit.ID, commit.Author))
}

// PlanCommit returns the changes that ApplyCommit would make, and the services that it would delete. The caller in ctx
// is the source.
func (f *Feature) PlanCommit(
	ctx context.Context, source *core.Source, commit core.Commit, set core.Set,
) (plan core.Plan, prunes []string, err error) {
	return f.planDeclaration(ctx, source, &declaration{commit: commit, set: set})
}

func (f *Feature) planDeclaration(
	ctx context.Context, source *core.Source, d *declaration,
) (plan core.Plan, prunes []string, err error) {
	if d.isUnchanged {
		return plan, nil, nil
	}
	view := f.State.View()
	status, _ := state.SourceStates.Get(view, source.Name)
	if err := claimServices(view, source, &status, d); err != nil {
		return plan, nil, err
	}
	for _, service := range status.Undeclared {
		if source.Spec.Prune && identity.CallerOf(ctx).MayChange(service) {
			prunes = append(prunes, service)
		}
	}
	changes, err := f.changesOf(ctx, view, source, d)
	if err != nil {
		return plan, nil, err
	}
	meta := commitMeta(source, core.VerbServiceApply, d.commit)
	plan, err = f.Engine.Preview(ctx, deploy.Change{Meta: meta, Set: changes.changed, Prunes: prunes})
	return plan, prunes, d.explain(err)
}

// ApplyCommit applies the declarations of a commit, prunes services, and stores the commit in the source's status. It
// is one transaction, so a commit takes effect completely and once, also if the leader changes. The caller in ctx is
// the source.
//
// It applies only the declarations that differ from the applied ones: for the others it neither undoes a rollback nor
// repeats a failed rollout.
func (f *Feature) ApplyCommit(ctx context.Context, source *core.Source, commit core.Commit, set core.Set) error {
	return f.applyDeclaration(ctx, source, &declaration{commit: commit, set: set})
}

func (f *Feature) applyDeclaration(ctx context.Context, source *core.Source, d *declaration) error {
	commit, set := d.commit, d.set
	digest, err := core.DigestJSON(set)
	if err != nil {
		return err
	}
	view := f.State.View()
	next := core.AppliedCommit{Commit: commit, Generation: source.Generation, Digest: digest}
	next.Inputs, next.Notes = d.inputs, d.notes
	was, _ := state.SourceStates.Get(view, source.Name)
	if d.isUnchanged {
		next = *was.Applied
		next.Commit, next.Pruned = commit, nil
		return f.advanceCommit(ctx, source, was.Applied, next, set)
	}
	if a := was.Applied; a != nil && a.Generation == source.Generation &&
		(a.Digest == digest || a.Commit.ID == commit.ID) {
		return f.advanceCommit(ctx, source, a, next, set)
	}
	changes, err := f.changesOf(ctx, view, source, d)
	if err != nil {
		return err
	}
	change, err := f.Engine.Complete(ctx, deploy.Change{
		Meta: commitMeta(source, core.VerbServiceApply, commit), Set: changes.changed,
		Reason: fmt.Sprintf("commit %s: %s", commit.Short(), commit.Subject),
		Quiet:  was.Refused != nil && was.Refused.Commit.ID == commit.ID, // a refused commit is tried again and again
	})
	if err != nil {
		return d.explain(err)
	}
	return f.updateSourceStatus(ctx, change.Meta, source, func(tx *state.Tx, status *core.SourceStatus) error {
		if err := claimServices(tx, source, status, d); err != nil {
			return err
		}
		// first, so that services can take the addresses of those that are pruned
		state.SourceStates.Put(tx, source.Name, *status)
		result, err := f.Engine.SubmitIn(ctx, tx, change)
		if err != nil {
			return err
		}
		applied := next
		applied.Pruned, applied.Rollouts = f.prune(ctx, tx, source, status), commitRollouts(tx, result.Plan, status.Applied)
		applied.Declarations = changes.declarations(func(d *core.Declared) core.Digest { return appliedResult(tx, d) })
		f.setApplied(status, applied)
		return nil
	})
}

// advanceCommit stores a commit with the same declarations as the applied one. It adds them to a status that lacks
// them.
func (f *Feature) advanceCommit(
	ctx context.Context, source *core.Source, was *core.AppliedCommit, next core.AppliedCommit, set core.Set,
) error {
	next.Rollouts, next.Declarations = was.Rollouts, was.Declarations
	if len(was.Declarations) == 0 {
		view := f.State.View()
		changes, err := f.compareCommit(view, source, set, nil)
		if err != nil {
			return err
		}
		next.Declarations = changes.declarations(func(d *core.Declared) core.Digest { return f.earlierResult(view, d) })
	}
	return f.updateSourceStatus(ctx, commitMeta(source, core.VerbSourceAdvance, next.Commit), source,
		func(_ *state.Tx, status *core.SourceStatus) error {
			f.setApplied(status, next)
			if was.Commit.ID == next.Commit.ID {
				status.Applied.At, status.Applied.Pruned = was.At, was.Pruned
			}
			return nil
		})
}

// commitRollouts returns the rollouts that complete a commit: those of its plan, and those of the commit before that
// are still in progress.
func commitRollouts(r state.Reader, plan *core.Plan, before *core.AppliedCommit) (ids []string) {
	for i := range plan.Services {
		if id := state.CurrentRollout(r, plan.Services[i].Service); id != "" {
			ids = append(ids, id)
		}
	}
	if before != nil {
		for _, id := range before.Rollouts {
			if earlier, exists := state.Rollouts.Get(r, id); exists && !earlier.Phase.Done() && earlier.AbortAsked == "" {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (f *Feature) setApplied(status *core.SourceStatus, applied core.AppliedCommit) {
	applied.At = f.Now().UTC().Round(0)
	status.Generation, status.Applied, status.Refused, status.Failing = applied.Generation, &applied, nil, nil
}

// PruneUndeclared deletes the services that the applied commit could not prune, because other services still needed
// them.
func (f *Feature) PruneUndeclared(ctx context.Context, source *core.Source, commit core.Commit) error {
	return f.updateSourceStatus(ctx, commitMeta(source, core.VerbSourcePrune, commit), source,
		func(tx *state.Tx, status *core.SourceStatus) error {
			status.Undeclared = unclaimed(tx, source, status.Undeclared)
			f.prune(ctx, tx, source, status)
			return nil
		})
}

// updateSourceStatus runs a transaction that may change the status of a source. It fails with CodeUnavailable if an
// operator has changed the source in the meantime.
func (f *Feature) updateSourceStatus(
	ctx context.Context, meta core.Meta, source *core.Source, change func(*state.Tx, *core.SourceStatus) error,
) error {
	f.claiming.Lock()
	defer f.claiming.Unlock()
	_, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if current, _ := state.Sources.Get(tx, source.Name); current.Generation != source.Generation ||
			len(spec.DiffSource(&current.Spec, &source.Spec)) > 0 {
			return core.Errorf(core.CodeUnavailable, "source %q has changed", source.Name)
		}
		status, _ := state.SourceStates.Get(tx, source.Name)
		before, err := core.DigestJSON(status)
		if err != nil {
			return err
		}
		if err := change(tx, &status); err != nil {
			return err
		}
		after, err := core.DigestJSON(status)
		if after != before {
			state.SourceStates.Put(tx, source.Name, status)
		}
		return err
	})
	return err
}

// claimServices makes the services of a set those of a source. Its other services become undeclared.
func claimServices(r state.Reader, source *core.Source, status *core.SourceStatus, d *declaration) error {
	set := &d.set
	var declared []string
	for i := range set.Services {
		declared = append(declared, set.Services[i].Name)
		if owner := state.SourceOf(r, declared[i]); owner != "" && owner != source.Name {
			return core.Errorf(core.CodeConflict, "service %q belongs to the source %q", declared[i], owner).
				WithObject(core.KindService, declared[i]).
				WithHint("to move the service, turn off prune in that source, and remove the service from its files")
		}
	}

	// The services of other profiles are still in the files, so prune leaves them alone, as `instar apply` does.
	for _, name := range status.Services {
		if d.project != nil && slices.Contains(d.project.Conversion.Inactive, name) {
			declared = append(declared, name)
		}
	}
	others := slices.DeleteFunc(slices.Concat(status.Services, status.Undeclared), func(name string) bool {
		return slices.Contains(declared, name)
	})
	status.Services, status.Undeclared = declared, unclaimed(r, source, others)
	if source.Spec.Prune && len(declared) == 0 && len(status.Undeclared) > 0 {
		return core.Errorf(core.CodeInvalid,
			"the commit declares no service, so prune would delete all services of the source").
			WithHint("if you want that, use `instar service delete SERVICE`")
	}
	return nil
}

// unclaimed returns those of the services that exist and that no other source declares, sorted.
func unclaimed(r state.Reader, source *core.Source, services []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(services)), func(name string) bool {
		svc, exists := state.Services.Get(r, name)
		owner := state.SourceOf(r, name)
		return !exists || svc.Deleting || owner != "" && owner != source.Name
	})
}

// prune deletes the undeclared services of a source whose deletion is admitted, and returns their names. A service
// whose address goes to a declared one stays until that has baked: it takes the address back after a failure.
func (f *Feature) prune(
	ctx context.Context, tx *state.Tx, source *core.Source, status *core.SourceStatus,
) (pruned []string) {
	var kept []string
	for _, service := range status.Undeclared {
		mayPrune := source.Spec.Prune && identity.CallerOf(ctx).MayChange(service)
		isNeeded := planning.AwaitsHeir(tx, service, status.Services) ||
			planning.IsNeededForRollback(tx, service, status.Services)
		if !mayPrune || isNeeded || f.Engine.DeleteIn(ctx, tx, service) != nil {
			kept = append(kept, service)
			continue
		}
		pruned = append(pruned, service)
	}
	status.Undeclared = kept
	return pruned
}
