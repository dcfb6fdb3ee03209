package client

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
)

// DeleteServices deletes services in one transaction, so they may call each other and share volumes.
func (c *Client) DeleteServices(ctx context.Context, w Write, services []string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/delete-services", w, map[string][]string{"services": services})
}
