package clusterapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// AddressCommands are the commands on floating addresses.
type AddressCommands interface {
	RemoveAddress(ctx context.Context, meta core.Meta, name string) (core.Applied, error)
	ResumeAddress(ctx context.Context, meta core.Meta, name string) (core.Applied, error)
}

// Addresses has the operations on floating addresses. An apply declares them.
type Addresses struct {
	State    *state.State
	Commands AddressCommands
	Ask      func(context.Context) []core.AddressView // asks the members which addresses they hold
}

type addressInput struct {
	route.WriteInput
	Address string `path:"address" maxLength:"63"`
}

// Routes returns the operations.
func (h Addresses) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-addresses", Path: "GET /v1/addresses",
			Summary: "Floating addresses, with the nodes that hold them now",
			Roles:   route.Everyone, Scope: route.NoService, Shows: []core.Kind{core.KindAddress},
		}, h.list),
		route.Write(route.Operation{
			ID: "remove-address", Path: "DELETE /v1/addresses/{address}",
			Summary: "Remove a floating address",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbAddressRemove,
		}, func(ctx context.Context, meta core.Meta, in *addressInput) (core.Applied, error) {
			return h.Commands.RemoveAddress(ctx, meta, in.Address)
		}),
		route.Write(route.Operation{
			ID: "resume-address", Path: "POST /v1/addresses/{address}/resume",
			Summary: "Let a restored cluster take a floating address that is free now",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbAddressResume,
		}, func(ctx context.Context, meta core.Meta, in *addressInput) (core.Applied, error) {
			return h.Commands.ResumeAddress(ctx, meta, in.Address)
		}),
	}
}

func (h Addresses) list(ctx context.Context, in *route.ListInput) (core.Page[core.AddressView], error) {
	return route.Page(ctx, *in, h.State.View().Seq(), func(yield func(string, core.AddressView) bool) {
		for _, v := range h.Ask(ctx) {
			if !yield(v.Address.Name, v) {
				return
			}
		}
	}), nil
}
