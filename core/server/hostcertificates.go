package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// HostCertificates renews the certificates that instar obtains for the hosts of routes.
type HostCertificates interface {
	RenewCertificate(ctx context.Context, meta core.Meta, host string) (core.Applied, error)
}

// HostInput names the host of a certificate.
type HostInput struct {
	Host string `path:"host" maxLength:"253"`
}

// registerHostCertificates registers the operations on the certificates that instar obtains for the hosts of routes.
func (s *server) registerHostCertificates(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/certificates", "list-certificates", "Certificates that instar obtains for the hosts of routes"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.HostCertificateView], error) {
			v := s.State.View()
			all := func(yield func(string, core.HostCertificateView) bool) {
				for host, c := range state.Certificates.All(v) {
					if !yield(host, state.CertificateView(v, c)) {
						return
					}
				}
			}
			return page(*in, v.Seq(), all), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/certificates/{host}", "show-certificate", "One certificate"),
		func(ctx context.Context, in *HostInput) (*output[core.HostCertificateView], error) {
			v := s.State.View()
			c, there := state.Certificates.Get(v, in.Host)
			if !there {
				return nil, s.problem(ctx, core.Errorf(core.CodeNotFound, "no certificate for %q", in.Host).WithObject(core.KindCertificate, in.Host))
			}
			return &output[core.HostCertificateView]{Body: state.CertificateView(v, c)}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/certificates/{host}/renew", "renew-host-certificate", "Order a new certificate for a host now"),
		func(ctx context.Context, in *struct {
			WriteInput
			HostInput
		},
		) (*applied, error) {
			a, err := s.Operations.RenewCertificate(ctx, s.meta(ctx, in.WriteInput, "certificate.renew"), in.Host)
			return s.applied(ctx, a, err)
		})
}
