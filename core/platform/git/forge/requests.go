package forge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// MergeRequest is an open merge request, or pull request.
type MergeRequest struct {
	Number   int
	Title    string
	Head     string // its newest commit
	MergeRef string // the reference at which the forge may keep the result of the merge
	Base     string // the common ancestor with the branch; only Gitea names it
	Branch   string // that it merges; only for GitLab
}

// pullRequest is a merge request of GitHub or Gitea.
type pullRequest struct {
	Number     int
	Title      string
	MergeBase  string `json:"merge_base"`
	Head, Base struct {
		Ref, SHA string
		Repo     struct{ ID int64 }
	}
}

type gitLabRequest struct {
	IID    int
	Title  string
	SHA    string
	Branch string `json:"source_branch"`
	Source int64  `json:"source_project_id"`
	Target int64  `json:"target_project_id"`
}

// MergeRequests returns the open merge requests into a branch whose authors have write access: not those from forks,
// and not those that Gitea creates from a push without a branch (AGit).
func (c *Client) MergeRequests(ctx context.Context, branch string) (open []MergeRequest, _ error) {
	if c.isGitLab() {
		// Without the recheck, GitLab updates the result of a merge only when a user opens the merge request.
		query := url.Values{"state": {"opened"}, "target_branch": {branch}, "with_merge_status_recheck": {"true"}}
		all, err := list[gitLabRequest](ctx, c, "/merge_requests", query)
		for _, r := range all {
			if r.Source != 0 && r.Source == r.Target && r.SHA != "" {
				open = append(open, MergeRequest{
					r.IID, r.Title, r.SHA, fmt.Sprintf("refs/merge-requests/%d/merge", r.IID), "", r.Branch,
				})
			}
		}
		return open, err
	}
	all, err := list[pullRequest](ctx, c, "/pulls", url.Values{"state": {"open"}, "base": {branch}})
	for _, r := range all {
		hasBranch := r.Head.Ref != "" && !strings.HasPrefix(r.Head.Ref, "refs/")
		if r.Base.Ref == branch && r.Head.Repo.ID != 0 && r.Head.Repo.ID == r.Base.Repo.ID && hasBranch {
			open = append(open, MergeRequest{
				r.Number, r.Title, r.Head.SHA, fmt.Sprintf("refs/pull/%d/merge", r.Number), r.MergeBase, "",
			})
		}
	}
	return open, err
}

// MergeBase returns the common ancestor of a merge request and the newest commit of its branch; empty: the forge
// keeps its trial merges current instead. GitHub does not: "Using the REST API to interact with your Git database".
func (c *Client) MergeBase(ctx context.Context, request MergeRequest, branch string) (string, error) {
	if c.Spec.Kind != core.ForgeGitHub {
		return request.Base, nil
	}

	// Only the first page lists the changed files.
	answer, _, err := c.call(ctx, http.MethodGet, "/compare/"+branch+"..."+request.Head+"?per_page=1&page=2", nil)
	if refusal, is := errors.AsType[*Error](err); is && refusal.Status == http.StatusNotFound {
		return "", nil // they have no common ancestor
	}
	if err != nil {
		return "", err
	}

	var comparison struct {
		Base struct{ SHA string } `json:"merge_base_commit"`
	}
	err = json.Unmarshal(answer, &comparison)
	return comparison.Base.SHA, err
}

// Place is where a status must be to count for a merge request.
type Place struct {
	Commit, Ref string
	Pipeline    int64 // of GitLab; 0: none
}

// PlaceOf returns where the status of a merge request goes. merge is the commit of its trial merge, if there is one.
//
// GitLab lets only the head pipeline decide about a merge. A status without its id may go to another pipeline of the
// commit, or start one that replaces the head pipeline.
func (c *Client) PlaceOf(ctx context.Context, request MergeRequest, merge string) (Place, error) {
	place := Place{Commit: request.Head, Ref: request.Branch}
	if !c.isGitLab() {
		return place, nil
	}
	answer, _, err := c.call(ctx, http.MethodGet, fmt.Sprintf("/merge_requests/%d", request.Number), nil)
	if err != nil {
		return place, err
	}
	var details struct {
		Pipeline struct {
			ID       int64
			SHA, Ref string
		} `json:"head_pipeline"`
	}
	if err := json.Unmarshal(answer, &details); err != nil {
		return place, err
	}
	if p := details.Pipeline; p.ID != 0 && (p.SHA == request.Head || p.SHA == merge) {
		place = Place{p.SHA, p.Ref, p.ID}
	}
	return place, nil
}

// Comment is a comment in Markdown. Each Name has one comment on a merge request or a commit.
type Comment struct {
	Name, Text string
	OnlyEdit   bool // do not create it if there is none yet
}

func (c Comment) marker() string { return "<!-- " + c.Name + " -->" }
func (c Comment) body() string   { return c.marker() + "\n" + strings.TrimSpace(c.Text) }

// storedComment is a comment as a forge returns it. GitLab has the text of a commit's comment in Note.
type storedComment struct {
	ID         int64
	Body, Note string
}

// CommentOnRequest creates or edits a comment on a merge request.
func (c *Client) CommentOnRequest(ctx context.Context, number int, comment Comment) error {
	path, editPath, edit, query := fmt.Sprintf("/issues/%d/comments",
		number), "/issues/comments", http.MethodPatch, url.Values{}
	if c.isGitLab() {
		path = fmt.Sprintf("/merge_requests/%d/notes", number)
		editPath, edit, query = path, http.MethodPut, url.Values{"sort": {"asc"}}
	}
	all, err := list[storedComment](ctx, c, path, query)
	if err != nil {
		return err
	}
	fields := map[string]string{"body": comment.body()}
	for _, stored := range slices.Backward(all) {
		if !strings.HasPrefix(stored.Body, comment.marker()) {
			continue
		}
		if stored.Body == comment.body() {
			return nil
		}
		_, _, err := c.call(ctx, edit, fmt.Sprintf("%s/%d", editPath, stored.ID), fields)
		if e, is := errors.AsType[*Error](err); !is || e.Status != http.StatusForbidden || e.RetryAfter > 0 {
			return err
		}
		// The comment belongs to another user, for example to that of an earlier token.
	}
	if !comment.OnlyEdit {
		_, _, err = c.call(ctx, http.MethodPost, path, fields)
	}
	return err
}
