package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

func sourcePath(name string) string { return "/v1/sources/" + url.PathEscape(name) }

// Sources lists the Git sources.
func (c *Client) Sources(ctx context.Context, list List) (core.Page[core.SourceView], error) {
	return get[core.Page[core.SourceView]](ctx, c, "/v1/sources", list.query())
}

// Source returns a Git source with its status.
func (c *Client) Source(ctx context.Context, name string) (core.SourceView, error) {
	return get[core.SourceView](ctx, c, sourcePath(name), nil)
}

// PlanSource returns what PutSource would change. The leader reads the repository for it.
func (c *Client) PlanSource(ctx context.Context, d core.DeclaredSource) (core.SourcePlan, error) {
	return post[core.SourcePlan](ctx, c, http.MethodPost, sourcePath(d.Name)+"/plan", Write{}, d.Spec)
}

// PutSource creates or changes a source. The receipt is zero if it is unchanged.
func (c *Client) PutSource(ctx context.Context, w Write, d core.DeclaredSource) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPut, sourcePath(d.Name), w, d.Spec)
}

// SyncSource makes the leader apply the branch now, also if it has applied the same commit before. The source is
// pending until then.
func (c *Client) SyncSource(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, sourcePath(name)+"/sync", w, nil)
}

// PauseSource stops applying the branch of a source.
func (c *Client) PauseSource(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, sourcePath(name)+"/pause", w, nil)
}

// ResumeSource applies the branch of a paused source again.
func (c *Client) ResumeSource(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, sourcePath(name)+"/resume", w, nil)
}

// DeleteSource deletes a source. Its services keep running.
func (c *Client) DeleteSource(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, sourcePath(name), w, nil)
}
