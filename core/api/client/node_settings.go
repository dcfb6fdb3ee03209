package client

import (
	"context"
	"net/url"

	"github.com/instarhq/instar/core"
)

// NodeSettings returns what a node has last recorded of its settings and drivers, also after its removal.
func (c *Client) NodeSettings(ctx context.Context, node string) (core.NodeSettings, error) {
	return get[core.NodeSettings](ctx, c, "/v1/nodes/"+url.PathEscape(node)+"/settings", nil)
}
