package client

import (
	"context"

	"github.com/instarhq/instar/core"
)

// InstancesWithUnknown is Instances, and also lists the running instances that the state lacks since a restore.
func (c *Client) InstancesWithUnknown(ctx context.Context, l List) (core.Page[core.InstanceView], error) {
	query := l.query()
	query.Set("unknown", "true")
	return get[core.Page[core.InstanceView]](ctx, c, "/v1/instances", query)
}
