package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// VerifyVolumes begins to compare the copies of a service's volumes with them. A copy with Trouble is not compared.
func (c *Client) VerifyVolumes(ctx context.Context, w Write, service string) (core.VolumeVerification, error) {
	return post[core.VolumeVerification](ctx, c, http.MethodPost, volumeVerificationPath(service), w, nil)
}

// VolumeVerification reads the comparisons of a service's copies. One has ended when its Requested is zero.
func (c *Client) VolumeVerification(ctx context.Context, service string) (core.VolumeVerification, error) {
	return get[core.VolumeVerification](ctx, c, volumeVerificationPath(service), nil)
}

func volumeVerificationPath(service string) string {
	return "/v1/services/" + url.PathEscape(service) + "/volume-verification"
}
