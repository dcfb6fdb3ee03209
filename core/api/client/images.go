package client

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
)

// DescribeImages returns what the images of a set declare, by service. It changes nothing.
func (c *Client) DescribeImages(ctx context.Context, set core.Set) (map[string]core.Image, error) {
	var out struct{ Images map[string]core.Image }
	body := map[string]core.Set{"set": set}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/describe-images", body: body}, &out)
	return out.Images, err
}

// FindHostnames returns the host names that the services of a set have, or had under Compose, as far as they are known.
func (c *Client) FindHostnames(ctx context.Context, set core.Set) (map[string]string, error) {
	var out struct{ Hostnames map[string]string }
	body := map[string]core.Set{"set": set}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/find-hostnames", body: body}, &out)
	return out.Hostnames, err
}
