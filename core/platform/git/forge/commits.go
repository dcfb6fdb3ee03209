package forge

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// maxDescription is GitHub's limit for the description of a status, in characters.
const maxDescription = 140

// State is the state of a commit's status.
type State string

// The states.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
)

// Status is a result that a forge shows next to a commit. It replaces the earlier one with the same Name.
type Status struct {
	Name        string
	State       State
	Description string
	// Branch is where GitLab shows the status. Without it, GitLab takes any branch with the commit, and fails if there
	// is none.
	Branch string
	// Pipeline is the pipeline of GitLab that gets the status; 0: the newest one of the commit in Branch.
	Pipeline int64
}

// SetStatus sets a status of a commit.
func (c *Client) SetStatus(ctx context.Context, commit string, s Status) error {
	description := strings.Map(func(r rune) rune {
		if r > 0xFFFF { // GitHub refuses characters of four bytes
			return '?'
		}
		return r
	}, spec.Line(s.Description, maxDescription))
	fields := map[string]string{"context": s.Name, "state": string(s.State), "description": description}
	if c.isGitLab() {
		fields["state"] = map[State]string{Pending: "running", Success: "success", Failure: "failed"}[s.State]
		if s.Branch != "" {
			fields["ref"] = s.Branch
		}
		if s.Pipeline != 0 {
			fields["pipeline_id"] = strconv.FormatInt(s.Pipeline, 10)
		}
	}
	_, _, err := c.call(ctx, http.MethodPost, "/statuses/"+url.PathEscape(commit), fields)
	if e, is := errors.AsType[*Error](err); is && s.State == Pending &&
		strings.Contains(e.body, "Cannot transition status") {
		return nil // GitLab has this state already
	}
	return err
}

// CommentOnCommit adds a comment to a commit, unless it has one with this name. Gitea has no comments on commits.
func (c *Client) CommentOnCommit(ctx context.Context, commit string, comment Comment) error {
	path, field := "/commits/"+url.PathEscape(commit)+"/comments", "body"
	switch c.Spec.Kind {
	case core.ForgeGitea:
		return nil
	case core.ForgeGitLab:
		path, field = "/repository"+path, "note"
	}
	all, err := list[storedComment](ctx, c, path, url.Values{})
	if err != nil || slices.ContainsFunc(all, func(s storedComment) bool {
		return strings.HasPrefix(s.Body+s.Note, comment.marker())
	}) {
		return err
	}
	_, _, err = c.call(ctx, http.MethodPost, path, map[string]string{field: comment.body()})
	return err
}
