package clusterapi

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// Targets has the operations on targets. Their resume belongs to the recovery.
type Targets struct {
	State *state.State
	Now   func() time.Time
}

type targetInput struct {
	route.WriteInput
	Body core.TargetRequest
}

// Routes returns the operations.
func (h Targets) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-targets", Path: "GET /v1/targets",
			Summary: "Compute and traffic targets, and whether instar can control them",
			Roles:   route.Everyone, Scope: route.WholeCluster,
		}, h.list),
		route.Write(route.Operation{
			ID: "give-up-target", Path: "POST /v1/targets/give-up",
			Summary: "Stop waiting for a target that cannot be controlled",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbTargetGiveUp,
		}, func(ctx context.Context, meta core.Meta, in *targetInput) (core.Receipt, error) {
			return h.State.Update(ctx, meta, func(tx *state.Tx) error { return nodes.GiveUpTarget(tx, in.Body, h.Now()) })
		}),
		route.Write(route.Operation{
			ID: "accept-target", Path: "POST /v1/targets/accept",
			Summary: "Make what one node reaches the backend of a shared target",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbTargetAccept,
		}, func(ctx context.Context, meta core.Meta, in *targetInput) (core.Receipt, error) {
			return h.State.Update(ctx, meta, func(tx *state.Tx) error { return nodes.AcceptBackend(tx, in.Body) })
		}),
	}
}

func (h Targets) list(ctx context.Context, in *route.ListInput) (core.Page[core.TargetView], error) {
	view, all := h.State.View(), map[string]core.TargetView{}
	for _, v := range slices.Concat(targets.Shared(view), targets.Local(view)) {
		all[v.ID+"/"+v.Node] = v
	}
	return route.Page(ctx, *in, view.Seq(), route.Sorted(all)), nil
}
