package client

import (
	"context"
	"net/url"

	"github.com/instarhq/instar/core"
)

// ServiceData reads where the data of a service is, and how old it is in each place.
func (c *Client) ServiceData(ctx context.Context, service string) (core.ServiceData, error) {
	return get[core.ServiceData](ctx, c, "/v1/services/"+url.PathEscape(service)+"/data", nil)
}
