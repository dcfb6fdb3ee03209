package servertest

import (
	"context"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// PlanRebalance implements api.Rebalancer.
func (o *Operations) PlanRebalance([]string) (core.Rebalance, error) {
	return core.Rebalance{Moves: []core.Move{{Service: "shop", Instance: "shop-a", From: "n1", To: "n2"}}}, nil
}

// CanRebalance implements api.Rebalancer.
func (o *Operations) CanRebalance() bool { return true }

// Rebalance implements api.Rebalancer.
func (o *Operations) Rebalance(ctx context.Context, m core.Meta, services []string) (core.Applied, error) {
	if identity.CallerOf(ctx).IsLimited() {
		return o.Engine.Rebalance(ctx, m, services)
	}
	return o.call(strings.TrimSpace("rebalance "+strings.Join(services, " ")), m)
}
