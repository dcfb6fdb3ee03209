package gitsource

import (
	"context"
	"errors"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// reporter is the worker that shows the results of commits on the forge. A new leader repeats the current statuses,
// which changes nothing.
type reporter struct {
	*follower
	sent map[string]result // by commit
}

// result is what the forge shows on a commit.
type result struct {
	status  forge.Status
	applied *core.AppliedCommit // nil: it was refused
	comment string
}

// report sends the results that have changed.
func (r *reporter) report(ctx context.Context) (failure error) {
	sent := map[string]result{}
	for commit, current := range r.results() {
		was := r.sent[commit]
		if was.status != current.status {
			if err := r.send(ctx, commit, current); err != nil {
				current.status, failure = was.status, err
			}
		}
		sent[commit] = current
	}
	r.sent = sent
	return failure
}

// results returns the results of the applied and the refused commit, and of earlier commits that the forge still shows
// as pending.
func (r *reporter) results() map[string]result {
	view, all := r.State.View(), map[string]result{}
	add := func(applied *core.AppliedCommit) {
		outcome, message := state.CommitOutcome(view, applied)
		shown := map[core.SourceState]forge.State{
			core.SourceRollingOut: forge.Pending, core.SourceApplied: forge.Success, core.SourceFailed: forge.Failure,
		}
		all[applied.Commit.ID] = result{
			status: forge.Status{Name: r.label(), State: shown[outcome], Description: message}, applied: applied,
		}
	}
	for _, was := range r.sent {
		if was.status.State == forge.Pending && was.applied != nil {
			add(was.applied)
		}
	}
	status, _ := state.SourceStates.Get(view, r.source.Name)
	if status.Applied != nil {
		add(status.Applied)
	}
	if refused := status.Refused; refused != nil {
		all[refused.Commit.ID] = result{
			status:  forge.Status{Name: r.label(), State: forge.Failure, Description: refused.Error},
			comment: "### " + r.label() + "\n\n" + spec.ErrorMarkdown(explanation(refused)) + "\nNothing was changed.",
		}
	}
	return all
}

func (r *reporter) send(ctx context.Context, commit string, current result) error {
	client, err := r.openForge(ctx)
	if err != nil {
		return err
	}
	current.status.Branch = r.source.Spec.Branch
	if err := client.SetStatus(ctx, commit, current.status); err != nil || current.comment == "" {
		return err
	}
	err = client.CommentOnCommit(ctx, commit, forge.Comment{Name: r.label(), Text: current.comment})
	if answer, is := errors.AsType[*forge.Error](err); is && answer.Status == http.StatusForbidden &&
		answer.RetryAfter == 0 {
		r.log.Warn("the token may not comment on commits, so only the status has the error", "commit", commit)
		return nil
	}
	return err
}
