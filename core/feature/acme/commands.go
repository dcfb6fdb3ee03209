package acme

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// Sealer encrypts and decrypts values of secrets; core/cluster/secrets implements it.
type Sealer interface {
	Seal(ctx context.Context, value *core.SecretValue, data []byte) error
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
	Lost(value *core.SecretValue) bool
}

// Feature has the command, the loop and the routes for the certificates of routes. All fields are required.
type Feature struct {
	State     *state.State
	Engine    *deploy.Engine
	Sealer    Sealer
	Authority Authority
	Version   string // of instard; it is in the User-Agent for the authority
	Now       func() time.Time
	Logger    hclog.Logger
}

// Renew orders a new certificate for a host now, for example after the reason for a failure has been fixed or a key
// has leaked. The old certificate is used until the new one is issued.
func (f *Feature) Renew(ctx context.Context, meta core.Meta, host string) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		c, exists := state.Certificates.Get(tx, host)
		if !exists {
			return errNoCertificate(host).WithHint(
				"`instar certificate list` shows those there are; a route gets one with tls { acme = \"ops@example.com\" }")
		}
		if len(state.CertificateRoutes(tx, host)) == 0 {
			return core.Errorf(core.CodeConflict, "no route uses the certificate for %s any more", host).
				WithObject(core.KindCertificate, host)
		}
		c.Renew, c.Again = f.Now().UTC().Round(0), time.Time{}
		state.Certificates.Put(tx, host, c)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

func errNoCertificate(host string) *core.Error {
	return core.Errorf(core.CodeNotFound, "no certificate for %q", host).WithObject(core.KindCertificate, host)
}
