package client

import (
	"context"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Problems lists what needs an operator, worst first: all of it, or what affects one service.
func (c *Client) Problems(ctx context.Context, service string) (core.Page[core.Risk], error) {
	query := url.Values{}
	if service != "" {
		query.Set("service", service)
	}
	return get[core.Page[core.Risk]](ctx, c, "/v1/problems", query)
}

// Usage lists CPU, memory and disks of the machines that answer.
func (c *Client) Usage(ctx context.Context) (core.Page[core.MachineUsage], error) {
	return get[core.Page[core.MachineUsage]](ctx, c, "/v1/usage", nil)
}
