package secrets

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Certificate returns a value of the certificate for a host of a route on this node: the chain and its private key, in
// PEM.
func (k *Service) Certificate(ctx context.Context, host string, number int) ([]byte, error) {
	if k.keeps() {
		return k.certificateFor(ctx, k.cfg.Node, host, number)
	}
	return askAny(ctx, k, func(ctx context.Context, node string) ([]byte, error) {
		out, err := k.ask(ctx, node, http.MethodPost, certificatePath, message{Host: host, Number: number})
		return out.Values[host], err
	})
}

// certificateFor is Certificate for a request of another node. The node gets only the certificates of hosts that it
// serves.
func (k *Service) certificateFor(ctx context.Context, node, host string, number int) ([]byte, error) {
	view := k.cfg.State.View()
	who, known := state.Nodes.Get(view, node)
	serves := false
	for _, route := range state.ManagedRoutes(view) {
		serves = serves || route.Host == host && who.Carries(&route)
	}
	if !known || !serves {
		return nil, core.Errorf(core.CodeUnavailable, "node %q has no route for %s, as far as node %q knows",
			node, host, k.cfg.Node)
	}
	value, there := state.SecretValues.Get(view, core.SecretValueID(core.CertificateSecret(host), number))
	if !there || !value.Destroyed.IsZero() {
		return nil, core.Errorf(core.CodeUnavailable, "node %q does not have number %d of the certificate for %s",
			k.cfg.Node, number, host)
	}
	data, err := k.Open(ctx, &value)
	if core.IsNotFound(err) {
		return nil, core.Errorf(core.CodeUnavailable, "%w", err) // the leader will order another certificate
	}
	return data, err
}
