package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Environments lists environments.
func (c *Client) Environments(ctx context.Context, l List) (core.Page[core.EnvironmentView], error) {
	return get[core.Page[core.EnvironmentView]](ctx, c, "/v1/environments", l.query())
}

// Environment reads one environment.
func (c *Client) Environment(ctx context.Context, name string) (core.EnvironmentView, error) {
	return get[core.EnvironmentView](ctx, c, environmentPath(name), nil)
}

// RollbackEnvironment undoes the newest deploy of an environment. If that is undone already, nothing changes.
func (c *Client) RollbackEnvironment(ctx context.Context, w Write, name string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, environmentPath(name)+"/rollback", w, nil)
}

// CopyEnvironment makes a parallel environment.
func (c *Client) CopyEnvironment(
	ctx context.Context, w Write, name string, asked core.EnvironmentCopy,
) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, environmentPath(name)+"/copy", w, asked)
}

// RemoveEnvironment removes an environment; with services it deletes these, too.
func (c *Client) RemoveEnvironment(ctx context.Context, w Write, name string, services bool) (core.Applied, error) {
	req := call{method: http.MethodDelete, path: environmentPath(name), write: &w}
	if services {
		req.query = url.Values{"services": {"true"}}
	}
	var out core.Applied
	err := c.do(ctx, req, &out)
	return out, err
}

func environmentPath(name string) string { return "/v1/environments/" + url.PathEscape(name) }
