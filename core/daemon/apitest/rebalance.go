package apitest

import (
	"context"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// PlanRebalance implements features.Engine.
func (o *Operations) PlanRebalance([]string) (core.Rebalance, error) {
	return core.Rebalance{Moves: []core.Move{{Service: "shop", Instance: "shop-a", From: "n1", To: "n2"}}}, nil
}

// Rebalance implements features.Engine.
func (o *Operations) Rebalance(ctx context.Context, m core.Meta, services []string) (core.Applied, error) {
	if identity.CallerOf(ctx).IsLimited() {
		return o.Engine.Rebalance(ctx, m, services)
	}
	return o.call(strings.TrimSpace("rebalance "+strings.Join(services, " ")), m)
}
