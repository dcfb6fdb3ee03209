package gitsource

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// branch is the worker that applies the newest commit of the branch.
type branch struct {
	*follower
	refused backoff
}

// backoff delays the next attempt with a commit. The cause of a refusal can end without a new commit: a pipeline
// uploads the artifact, an operator sets the secret, a freeze ends.
type backoff struct {
	key      string // what was tried
	failures int
	until    time.Time // zero: it is not tried again
}

func (b backoff) isDue(key string) bool {
	return b.key != key || !b.until.IsZero() && !time.Now().Before(b.until)
}

// after returns the back-off after an attempt that has ended with err.
func (b backoff) after(key string, err error) backoff {
	if err == nil || errors.Is(err, git.ErrTooLarge) || errors.Is(err, compose.ErrTooLarge) {
		return backoff{key: key}
	}
	if b.key != key {
		b.failures = 0
	}
	b.failures++
	return backoff{key, b.failures, time.Now().Add(retry.Delay(firstRetry, maxRetry, b.failures))}
}

// poll returns an error if the repository cannot be read, or the store cannot be written.
func (b *branch) poll(ctx context.Context) error {
	defer b.wakeReport.send()
	ctx = planning.WithArtifacts(ctx, planning.Artifacts{}) // all steps must see the same image behind a tag
	var next *declaration
	applied, isCurrent := b.status().Applied, false
	err := b.withRemote(ctx, func(ctx context.Context, remote *git.Remote, head string) (err error) {
		isCurrent = applied != nil && applied.Commit.ID == head && applied.Generation == b.source.Generation
		if (!isCurrent || b.lacksDeclarations()) && b.refused.isDue(head) {
			next, err = b.read(ctx, remote, head)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case next != nil:
		return b.apply(ctx, next, applied)
	case !isCurrent:
		return nil
	}
	if b.refused.key != applied.Commit.ID {
		b.refused = backoff{} // a force push may have removed a refused commit
	}
	return errors.Join(
		b.updateStatus(ctx, core.VerbSourceObserve, func(status *core.SourceStatus) { status.Refused = nil }),
		b.PruneUndeclared(ctx, b.source, applied.Commit),
	)
}

// lacksDeclarations reports whether an earlier version has applied the commit. Without its declarations, the next
// commit would apply all services, so the commit is read again.
func (b *branch) lacksDeclarations() bool {
	status := b.status()
	return status.Applied != nil && len(status.Applied.Declarations) == 0 && len(status.Services) > 0
}

// apply applies a commit, or stores why it is refused.
func (b *branch) apply(ctx context.Context, d *declaration, applied *core.AppliedCommit) error {
	err := d.invalid
	if err == nil {
		err = b.checkNotOlder(d, applied)
	}
	if err == nil {
		err = b.applyDeclaration(ctx, b.source, d)
	}
	switch {
	case err == nil:
		b.log.Info("applied", "commit", d.commit.ID)
		b.refused = backoff{}
		b.wakePlans.send()
		return nil
	case ctx.Err() != nil, core.CodeOf(err) == core.CodeNotLeader:
		return err
	}
	b.log.Warn("refused", "commit", d.commit.ID, "error", err)
	if err := b.storeRefusal(ctx, newRefusal(d.commit, err)); err != nil {
		return err
	}
	b.refused = b.refused.after(d.commit.ID, err)
	return nil
}

func (b *branch) storeRefusal(ctx context.Context, refused *core.RefusedCommit) error {
	return b.updateStatus(ctx, core.VerbSourceRefuse, func(status *core.SourceStatus) {
		if a := status.Applied; a != nil && a.Commit.ID == refused.Commit.ID && a.Generation == b.source.Generation {
			return // the transaction was committed after its timeout
		}
		if was := status.Refused; was == nil || was.Commit.ID != refused.Commit.ID ||
			!cause.IsSame(was.Error, refused.Error) {
			status.Refused = refused
		}
		status.Generation, status.Failing = b.source.Generation, nil
	})
}

// checkNotOlder refuses a signed commit that is older than the applied one, because resetting the branch needs no key.
// A new generation of the source is the operator's consent. A child of the applied commit is newer, whatever the clocks
// of the authors say.
func (b *branch) checkNotOlder(d *declaration, applied *core.AppliedCommit) error {
	if d.commit.Signer == "" || applied == nil || applied.Generation != b.source.Generation {
		return nil
	}
	if !d.commit.Time.Before(applied.Commit.Time) || slices.Contains(d.parents, applied.Commit.ID) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "the commit is older than the applied commit %s", applied.Commit.Short()).
		WithHint("push a new signed commit, or accept this one with `instar source sync %s`", b.source.Name)
}

// planBranch adds the changes of the branch's newest commit to a plan.
func (f *follower) planBranch(ctx context.Context, out *core.SourcePlan) error {
	ctx = planning.WithArtifacts(ctx, planning.Artifacts{})
	var d *declaration
	err := f.withRemote(ctx, func(ctx context.Context, remote *git.Remote, head string) (err error) {
		d, err = f.read(ctx, remote, head)
		return err
	})
	if err != nil {
		return err
	}
	out.Commit, out.Notes = &d.commit, d.notes
	if d.invalid != nil {
		return d.invalid
	}
	plan, prunes, err := f.planDeclaration(ctx, f.source, d)
	if err == nil {
		out.Plan, out.Prunes = &plan, prunes
	}
	return err
}
