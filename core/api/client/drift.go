package client

import (
	"context"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Drift lists instances whose files or processes have changed, and routes that were changed from outside, by cause,
// oldest first. An empty service stands for all.
func (c *Client) Drift(ctx context.Context, service string) (core.Page[core.DriftView], error) {
	query := url.Values{}
	if service != "" {
		query.Set("service", service)
	}
	return get[core.Page[core.DriftView]](ctx, c, "/v1/drift", query)
}
