package gitsource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/git"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/spec"
)

// planner is the worker that puts plans on merge requests, one at a time. It plans again when the merge request or the
// applied declarations change.
type planner struct {
	*follower
	planned map[int]plannedRequest // by number
}

// plannedRequest is the newest attempt to plan a merge request.
type plannedRequest struct {
	backoff
	sent   review
	pins   planning.Artifacts
	pinned time.Time
}

// keepPins is how long the attempts with a refused merge request use the same pinned artifacts. Registries count
// requests, and other sources are downloaded.
const keepPins = time.Hour

// review is what the forge shows on a merge request.
type review struct {
	status  forge.Status
	comment forge.Comment
}

// errPolicy is the result of a plan that a policy refuses.
var errPolicy = errors.New("refused by a policy")

func (p *planner) planAll(ctx context.Context) (failure error) {
	client, err := p.openForge(ctx)
	if err != nil {
		return err
	}
	open, err := client.MergeRequests(ctx, p.source.Spec.Branch)
	if err != nil {
		return err
	}
	planned := map[int]plannedRequest{}
	for _, request := range open {
		planned[request.Number] = p.planned[request.Number]
	}
	p.planned = planned
	if len(open) == 0 {
		return nil
	}
	merges := map[int]string{} // forges compute them some time after a push
	err = p.withRemote(ctx, func(_ context.Context, remote *git.Remote, _ string) error {
		for _, request := range open {
			merges[request.Number] = remote.Resolve(request.MergeRef)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, request := range open {
		if err := p.plan(ctx, client, request, merges[request.Number]); err != nil {
			failure = fmt.Errorf("merge request %d: %w", request.Number, err)
		}
		if answer, is := errors.AsType[*forge.Error](failure); is && answer.RetryAfter > 0 {
			break
		}
	}
	return failure
}

func (p *planner) plan(ctx context.Context, client *forge.Client, request forge.MergeRequest, merge string) error {
	var applied core.Digest
	if a := p.status().Applied; a != nil {
		applied = a.Digest
	}
	place, err := client.PlaceOf(ctx, request, merge)
	if err != nil {
		return err
	}
	was, key := p.planned[request.Number], fmt.Sprint(request.Head, request.Base, merge, applied, place)
	if !was.isDue(key) {
		return nil
	}
	if was.key != key || time.Since(was.pinned) > keepPins {
		was.pins, was.pinned = planning.Artifacts{}, time.Now()
	}
	ctx = planning.WithArtifacts(ctx, was.pins)
	d, merged, err := p.readRequest(ctx, client, request)
	if err != nil {
		return err
	}
	current, invalid := p.review(ctx, d, applied)
	current.status.Branch, current.status.Pipeline = place.Ref, place.Pipeline
	basis := "as it is: if it is behind the branch, rebase it for an exact plan"
	if merged {
		basis = "merged into the branch"
	}
	current.comment.Text = fmt.Sprintf("### %s\n\n%s\nFor commit %s, %s.",
		p.label(), current.comment.Text, request.Head, basis)
	if current != was.sent {
		if err := client.CommentOnRequest(ctx, request.Number, current.comment); err != nil {
			return err
		}
		if err := client.SetStatus(ctx, place.Commit, current.status); err != nil {
			return err
		}
	}
	if d.invalid != nil && !d.mayPass {
		invalid = nil // an error in the files needs a new commit, so it is not retried
	}
	p.planned[request.Number] = plannedRequest{was.after(key, invalid), current, was.pins, was.pinned}
	return nil
}

// readRequest evaluates the result of the merge if it is known, and otherwise the head of the merge request. A source
// that requires signatures always takes the head, which its author has signed.
func (p *planner) readRequest(
	ctx context.Context, client *forge.Client, request forge.MergeRequest,
) (d *declaration, merged bool, err error) {
	err = p.withRemote(ctx, func(ctx context.Context, remote *git.Remote, branch string) (err error) {
		if len(p.source.Spec.SignedBy) == 0 {
			commit, files, err := fetchMerge(ctx, remote, client, request, branch)
			if err != nil {
				return err
			}
			if commit != nil {
				d, err = p.evaluate(ctx, commit, files)
				merged = !errors.Is(err, git.ErrConflict)
				if merged {
					return err
				}
			}
		}
		d, err = p.read(ctx, remote, request.Head)
		return err
	})
	if merged && err == nil {
		// policies may check the reason, and the forge's trial merge has none
		d.commit.Subject = spec.Line(request.Title, maxSubject)
	}
	return d, merged, err
}

// fetchMerge returns the forge's trial merge if that is current. Without one, it merges the files if the forge names
// the common ancestor. The commit is nil if neither is possible.
func fetchMerge(
	ctx context.Context, remote *git.Remote, client *forge.Client, request forge.MergeRequest, branch string,
) (*git.Commit, tree, error) {
	if id := remote.Resolve(request.MergeRef); id != "" {
		if commit, err := remote.Fetch(ctx, id); err == nil && slices.Contains(commit.Parents(), branch) &&
			slices.Contains(commit.Parents(), request.Head) {
			return commit, commit, nil
		}
	}
	base, err := client.MergeBase(ctx, request, branch)
	if base == "" {
		return nil, nil, err
	}
	commits := map[string]*git.Commit{base: nil, branch: nil, request.Head: nil}
	for id := range commits {
		commits[id], err = remote.Fetch(ctx, id)
		if err != nil {
			return nil, nil, nil //nolint:nilerr // the head is planned then, and the comment says so
		}
	}
	return commits[request.Head], &git.Merge{
		Base: commits[base], Ours: commits[branch], Theirs: commits[request.Head],
	}, nil
}

// review plans a declaration. invalid is why it could not be applied. A merge request that changes nothing gets no new
// comment.
func (p *planner) review(ctx context.Context, d *declaration, applied core.Digest) (_ review, invalid error) {
	var plan core.Plan
	var prunes []string
	invalid = d.invalid
	if invalid == nil {
		if digest, err := core.DigestJSON(d.set); err != nil || digest != applied {
			plan, prunes, invalid = p.planDeclaration(ctx, p.source, d)
		}
	}
	name := p.label() + "/plan"
	if invalid != nil {
		refused := newRefusal(d.commit, invalid)
		return review{
			forge.Status{Name: name, State: forge.Failure, Description: refused.Error},
			forge.Comment{Name: name, Text: spec.ErrorMarkdown(explanation(refused))},
		}, invalid
	}
	out := review{
		forge.Status{Name: name, State: forge.Success, Description: spec.PlanSummary(&plan, prunes)},
		forge.Comment{Name: name, Text: spec.PlanMarkdown(&plan, prunes), OnlyEdit: !plan.Changes() && len(prunes) == 0},
	}
	if notes := p.newNotes(d); notes != "" {
		out.comment.Text += notes
		out.comment.OnlyEdit = false
	}
	if plan.Refused() {
		out.status.State, invalid = forge.Failure, errPolicy
	}
	return out, invalid
}
