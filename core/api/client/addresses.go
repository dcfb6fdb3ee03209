package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Addresses lists the floating addresses, with the nodes that hold them now.
func (c *Client) Addresses(ctx context.Context, l List) (core.Page[core.AddressView], error) {
	return get[core.Page[core.AddressView]](ctx, c, "/v1/addresses", l.query())
}

// RemoveAddress removes a floating address.
func (c *Client) RemoveAddress(ctx context.Context, w Write, name string) (core.Applied, error) {
	var out core.Applied
	err := c.do(ctx, call{method: http.MethodDelete, path: "/v1/addresses/" + url.PathEscape(name), write: &w}, &out)
	return out, err
}

// ResumeAddress lets a restored cluster take a floating address, if no machine answers at its IP.
func (c *Client) ResumeAddress(ctx context.Context, w Write, name string) (core.Applied, error) {
	return post[core.Applied](ctx, c, http.MethodPost, "/v1/addresses/"+url.PathEscape(name)+"/resume", w, nil)
}
