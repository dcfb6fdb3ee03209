package acme

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// HostInput names the host of a certificate.
type HostInput struct {
	Host string `path:"host" maxLength:"253"`
}

type renewInput struct {
	route.WriteInput
	HostInput
}

// Routes returns the operations of the API on the certificates of routes.
func (f *Feature) Routes() []route.Route {
	own := route.PathStored(state.Certificates, "host", func(r route.Reader, c *core.HostCertificate) bool {
		return r.ReadsRoute(state.CertificateRoutes(r.View(), c.Host)...)
	})
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-certificates", Path: "GET /v1/certificates",
			Summary: "Certificates that instar obtains for the hosts of routes",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindCertificate},
		}, f.list),
		route.JSON(route.Operation{
			ID: "show-certificate", Path: "GET /v1/certificates/{host}",
			Summary: "One certificate",
			Roles:   route.Everyone, Scope: own,
		}, f.show),
		route.Write(route.Operation{
			ID: "renew-host-certificate", Path: "POST /v1/certificates/{host}/renew",
			Summary: "Order a new certificate for a host now",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbCertificateRenew,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *renewInput) (core.Applied, error) {
			return f.Renew(ctx, meta, in.Host)
		}),
	}
}

func (f *Feature) list(ctx context.Context, in *route.ListInput) (core.Page[core.HostCertificateView], error) {
	v := f.State.View()
	view := func(c core.HostCertificate) core.HostCertificateView { return state.CertificateView(v, c) }
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Certificates.All(v), view)), nil
}

func (f *Feature) show(_ context.Context, in *HostInput) (core.HostCertificateView, error) {
	v := f.State.View()
	c, exists := state.Certificates.Get(v, in.Host)
	if !exists {
		return core.HostCertificateView{}, errNoCertificate(in.Host)
	}
	return state.CertificateView(v, c), nil
}
