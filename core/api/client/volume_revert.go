package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/instarhq/instar/core"
)

// AcceptVolumes lets a service go on with volumes that are older than their copies. found is that of their
// core.VolumeRevert.
func (c *Client) AcceptVolumes(ctx context.Context, w Write, service string, found time.Time) (core.Applied, error) {
	path := "/v1/services/" + url.PathEscape(service) + "/volume-revert/accept"
	return c.write(ctx, http.MethodPost, path, w, map[string]time.Time{"found": found})
}
