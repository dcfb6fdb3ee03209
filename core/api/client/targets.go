package client

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
)

// Targets lists the compute and traffic targets. A shared one is listed once.
func (c *Client) Targets(ctx context.Context, l List) (core.Page[core.TargetView], error) {
	return get[core.Page[core.TargetView]](ctx, c, "/v1/targets", l.query())
}

// ResumeTargets lets a restored cluster change shared targets. Its original must be gone.
func (c *Client) ResumeTargets(ctx context.Context, w Write, req core.ResumeTargetsRequest) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/targets/resume", w, req)
}

// GiveUpTarget ends all waits for a target that cannot be controlled.
func (c *Client) GiveUpTarget(ctx context.Context, w Write, req core.TargetRequest) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/targets/give-up", w, req)
}

// AcceptTarget makes what one node reaches the backend of a shared target.
func (c *Client) AcceptTarget(ctx context.Context, w Write, req core.TargetRequest) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/targets/accept", w, req)
}
