package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// PlanRebalance returns the instances that should move to another node. Without services it considers all.
func (c *Client) PlanRebalance(ctx context.Context, services ...string) (core.Rebalance, error) {
	return get[core.Rebalance](ctx, c, "/v1/rebalance", url.Values{"service": services, "consistent": {"true"}})
}

// PlanRebalanceWithVolumes is PlanRebalance, and also returns the volumes that should move. MoveVolumes moves them.
func (c *Client) PlanRebalanceWithVolumes(ctx context.Context, services ...string) (core.Rebalance, error) {
	return get[core.Rebalance](ctx, c, "/v1/rebalance",
		url.Values{"service": services, "consistent": {"true"}, "volumes": {"true"}})
}

// Rebalance moves instances to nodes with more room, a few at a time. Without services it considers all.
func (c *Client) Rebalance(ctx context.Context, w Write, services ...string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/rebalance", w, map[string]any{"services": append([]string{}, services...)})
}
