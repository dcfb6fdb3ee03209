package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// DrainNode moves the instances of a node to other nodes.
func (c *Client) DrainNode(ctx context.Context, w Write, node string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, drainPath(node), w, nil)
}

// InterruptNode is DrainNode, and it stops the instances that cannot move.
func (c *Client) InterruptNode(ctx context.Context, w Write, node string) (core.Applied, error) {
	var out core.Applied
	err := c.do(ctx, call{
		method: http.MethodPost, path: drainPath(node), query: url.Values{"interrupt": {"true"}}, write: &w,
	}, &out)
	return out, err
}

// UndrainNode lets a node take instances again.
func (c *Client) UndrainNode(ctx context.Context, w Write, node string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, drainPath(node), w, nil)
}

// Drain reads which instances are left on a node that is drained.
func (c *Client) Drain(ctx context.Context, node string) (core.DrainView, error) {
	return get[core.DrainView](ctx, c, drainPath(node), nil)
}

func drainPath(node string) string { return "/v1/nodes/" + url.PathEscape(node) + "/drain" }
