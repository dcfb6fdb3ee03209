package credentials

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	firstRetry = 10 * time.Second
	lastRetry  = 10 * time.Minute
	// longestWait is the longest time until the loop reads the clock again: timers stop while a machine is suspended,
	// and clocks are set.
	longestWait = 10 * time.Minute
)

// Signer has the cluster sign a certificate request, PEM. It returns the certificate and the CA certificates, PEM.
type Signer func(ctx context.Context, csr []byte) (cert string, bundle []string, err error)

// Renewal configures how a node's certificate is renewed.
type Renewal struct {
	Addresses func() []string // of the next certificate, see Request
	Sign      Signer
	Now       <-chan struct{} // a value requests an immediate renewal
	Logger    hclog.Logger
	// Random returns a number in [0, 1), so that nodes which began at the same time do not all renew at the same time.
	Random func() float64
}

// Renew renews the certificate until ctx ends: at a random point between 50 and 80 percent of its lifetime, or at once
// when the node's addresses or the CA have changed. It retries with back-off.
func (s *Store) Renew(ctx context.Context, r Renewal) error {
	pause := retry.Backoff{First: firstRetry, Most: lastRetry}
	due := s.nextRenewal(&r)
	for {
		changed := s.Changed()
		wait := min(due.Sub(s.Now()), longestWait)
		if !s.Installed() {
			wait = longestWait
		}
		requested := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-r.Now:
			requested = true
		case <-time.After(wait):
		}
		if s.Changed() != changed { // the node has joined, or the bundle was replaced
			pause.Reset()
			due = s.nextRenewal(&r)
		}
		if requested {
			due = s.Now()
		}
		if !s.Installed() || s.Now().Before(due) {
			continue
		}
		if err := s.renewOnce(ctx, r); err != nil {
			self, _ := s.Self()
			delay := pause.Next()
			r.Logger.Warn("the node's certificate was not renewed; retrying",
				"expires", self.NotAfter, "in", delay, "error", err)
			due = s.Now().Add(delay)
			continue
		}
		select {
		case <-r.Now: // requested for the old certificate
		default:
		}
		due = s.nextRenewal(&r)
		if due.After(s.Now()) {
			pause.Reset()
		} else { // the signer still uses the old CA
			due = s.Now().Add(pause.Next())
		}
		self, _ := s.Self()
		r.Logger.Info("the node's certificate was renewed", "serial", self.Serial, "expires", self.NotAfter)
	}
}

// nextRenewal returns the time of the next renewal: now if there is a reason to replace the certificate early.
func (s *Store) nextRenewal(r *Renewal) time.Time {
	if reason := s.reasonToReplace(r.Addresses()); reason != "" {
		r.Logger.Info("the node's certificate is renewed at once", "reason", reason)
		return s.Now()
	}
	return s.regularRenewal(r.Random())
}

// reasonToReplace returns why the certificate must be replaced early; empty: it need not.
func (s *Store) reasonToReplace(addresses []string) string {
	m := s.material()
	if m == nil {
		return ""
	}
	leaf := m.cert.Leaf
	names, ips := splitHosts(addresses)
	for _, name := range names {
		if !slices.Contains(leaf.DNSNames, name) {
			return "it is not for the name " + name
		}
	}
	for _, ip := range ips {
		if !slices.ContainsFunc(leaf.IPAddresses, ip.Equal) {
			return "it is not for the address " + ip.String()
		}
	}
	if leaf.CheckSignatureFrom(m.bundle[0]) != nil {
		return "the cluster has another CA"
	}
	return ""
}

// regularRenewal returns the time between 50 and 80 percent of the certificate's lifetime that random selects.
func (s *Store) regularRenewal(random float64) time.Time {
	leaf := s.Leaf()
	if leaf == nil {
		return s.Now()
	}
	signed := leaf.NotBefore.Add(ca.Skew)
	life := leaf.NotAfter.Sub(signed)
	return signed.Add(time.Duration((0.5 + 0.3*random) * float64(life)))
}

func (s *Store) renewOnce(ctx context.Context, r Renewal) error {
	self, _ := s.Self()
	csr, err := s.Request(self.Node, r.Addresses())
	if err != nil {
		return err
	}
	cert, bundle, err := r.Sign(ctx, csr)
	if err != nil {
		return err
	}
	if err := s.checkValidNow(cert); err != nil {
		return err
	}
	return s.Install(cert, bundle)
}

// checkValidNow refuses a certificate that is not valid yet, because the signer's clock is ahead. Other nodes would
// refuse it, while they still accept the current one.
func (s *Store) checkValidNow(cert string) error {
	block, _ := pem.Decode([]byte(cert))
	if block == nil {
		return core.Errorf(core.CodeInvalid, "the signed certificate is not PEM")
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "the signed certificate: %w", err)
	}
	if s.Now().Before(leaf.NotBefore) {
		return core.Errorf(core.CodeUnavailable, "the new certificate is not valid before %s",
			leaf.NotBefore.Format(time.RFC3339)).
			WithHint("compare the clocks of this machine and of the leader")
	}
	return nil
}
