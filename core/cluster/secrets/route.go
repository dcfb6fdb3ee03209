package secrets

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// RouteUsers returns the value of the secret with the users of a route on this node.
func (k *Service) RouteUsers(ctx context.Context, route string, pin core.SecretPin) ([]byte, error) {
	if k.keeps() {
		return k.usersFor(ctx, k.cfg.Node, route, pin)
	}
	return askAny(ctx, k, func(ctx context.Context, node string) ([]byte, error) {
		out, err := k.ask(ctx, node, http.MethodPost, usersPath, message{Route: route, Pin: pin})
		return out.Values[route], err
	})
}

// usersFor is RouteUsers for a request of another node. The node gets only the users of routes that it carries.
func (k *Service) usersFor(ctx context.Context, node, name string, pin core.SecretPin) ([]byte, error) {
	view := k.cfg.State.View()
	who, _ := state.Nodes.Get(view, node)
	route, _ := state.Routes.Get(view, name)
	if route.Users == nil || *route.Users != pin || route.Removed || !who.Carries(&route.Spec) {
		return nil, core.Errorf(core.CodeUnavailable, "node %q has no route %s with this secret, as far as node %q knows",
			node, name, k.cfg.Node)
	}
	value, err := Pinned(view, route.Service, pin)
	if err != nil {
		return nil, err
	}
	data, err := k.Open(ctx, &value)
	if core.IsNotFound(err) {
		return nil, core.Errorf(core.CodeUnavailable, "%w", err) // the recovery key may restore it
	}
	return data, err
}
