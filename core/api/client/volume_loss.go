package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// AcceptVolumeLoss ends the problems core.ProblemWritesLost of a service that have failovers as their subjects.
func (c *Client) AcceptVolumeLoss(
	ctx context.Context, w Write, service string, failovers []string,
) (core.Applied, error) {
	path := "/v1/services/" + url.PathEscape(service) + "/volume-loss/accept"
	return c.write(ctx, http.MethodPost, path, w, map[string][]string{"failovers": failovers})
}
