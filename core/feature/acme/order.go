package acme

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const (
	// orderTimeout is the timeout of one order, with all its requests and challenges.
	orderTimeout = 10 * time.Minute
	// readyTimeout is how long an order waits until all traffic nodes can answer the challenge.
	readyTimeout = time.Minute
	// The back-off after a refused order. Authorities limit failed orders: Let's Encrypt allows five an hour for each
	// host.
	refusedFirst, refusedMost = 3 * time.Minute, 6 * time.Hour
	// The back-off while the authority is unreachable, which counts towards no limit.
	unreachableFirst, unreachableMost = 15 * time.Second, 10 * time.Minute
)

// issued is a new certificate with its private key and the time to renew it.
type issued struct {
	leaf  *x509.Certificate
	pem   []byte // the chain and the private key
	renew time.Time
}

// orderCertificate orders a certificate for a host, and stores the certificate or the reason why there is none.
func (c *controller) orderCertificate(ctx context.Context, host, email string) {
	var notBefore time.Time // from the authority's Retry-After
	limited, cancel := context.WithTimeout(withRetryAfter(ctx, &notBefore), orderTimeout)
	defer cancel()
	c.log.Info("ordering a certificate", "host", host, "authority", c.Authority.publicURL())
	got, err := c.obtainCertificate(limited, host, email)
	if isUnknownAccount(err) { // for example because the authority has lost its data
		if err = c.destroyAccount(limited, email); err == nil {
			got, err = c.obtainCertificate(limited, host, email)
		}
	}
	if err == nil {
		err = c.storeCertificate(limited, host, got)
	}
	if err == nil || ctx.Err() != nil { // if ctx has ended, the next leader orders the certificate
		return
	}
	c.log.Warn("a certificate cannot be obtained", "host", host, "error", c.Authority.describeError(err))
	if err := c.recordFailure(ctx, host, err, notBefore); err != nil {
		c.log.Warn("the failure of an order cannot be stored", "host", host, "error", err)
	}
}

// obtainCertificate registers an account if necessary, runs one ACME order, and checks the result.
func (c *controller) obtainCertificate(ctx context.Context, host, email string) (*issued, error) {
	if c.Authority.Directory == "" {
		return nil, core.Errorf(core.CodeUnsupported,
			"no certificate authority is configured; %s", setting.Hint("acme {}"))
	}
	solvers, err := c.chooseSolver(host)
	if err != nil {
		return nil, err
	}
	account, err := c.ensureAccount(ctx, email)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	csr, err := acmez.NewCSR(key, []string{host})
	if err != nil {
		return nil, err
	}
	params, err := acmez.OrderParametersFromCSR(account, csr)
	if err != nil {
		return nil, err
	}
	params.Replaces = c.openCurrentLeaf(ctx, host)
	client := acmez.Client{Client: c.client, ChallengeSolvers: solvers}
	chains, err := client.ObtainCertificate(ctx, params)
	if params.Replaces != nil && isAboutOrder(err) {
		// the authority may not know the replaced certificate, or it belongs to another account
		params.Replaces = nil
		chains, err = client.ObtainCertificate(ctx, params)
	}
	if err != nil {
		return nil, err
	}
	if len(chains) == 0 {
		return nil, core.Errorf(core.CodeUnavailable, "%s has issued no certificate", c.Authority.displayName())
	}
	return c.checkCertificate(host, key, &chains[0])
}

// chooseSolver returns the solver for a host, under the type of its challenge.
func (c *controller) chooseSolver(host string) (map[string]acmez.Solver, error) {
	view := c.State.View()
	kind := c.Authority.challengeType(view, state.ManagedRoutes(view), host)
	if kind != acme.ChallengeTypeDNS01 {
		return map[string]acmez.Solver{kind: &solver{c, host}}, nil
	}
	dns, zone := c.Authority.findDNS(host)
	if dns == nil {
		return nil, core.Errorf(core.CodeUnsupported,
			"a wildcard needs a DNS challenge: add a dns block for %s to the acme block of the voters; %s",
			strings.TrimPrefix(host, "*."), nodesettings.DNSHint(host))
	}
	return map[string]acmez.Solver{kind: c.newDNSSolver(dns, zone)}, nil
}

// isAboutOrder reports whether the authority has refused the order itself, before any challenge.
func isAboutOrder(err error) bool {
	var problem acme.Problem
	if !errors.As(err, &problem) || problem.Resource != nil {
		return false
	}
	return slices.Contains([]string{
		acme.ProblemTypeMalformed, acme.ProblemTypeUnauthorized, acme.ProblemTypeAlreadyReplaced,
	}, problem.Type)
}

// checkCertificate refuses a certificate for another host or key than the order's, and sets the time to renew it.
func (c *controller) checkCertificate(host string, key crypto.Signer, chain *acme.Certificate) (*issued, error) {
	leaf, err := parseLeaf(chain.ChainPEM)
	if err == nil {
		err = leaf.VerifyHostname(host)
	}
	if err == nil && !key.Public().(*ecdsa.PublicKey).Equal(leaf.PublicKey) {
		err = errors.New("it is for another key")
	}
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "%s has issued a certificate that cannot be used: %w",
			c.Authority.displayName(), err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	got := &issued{
		leaf: leaf, pem: slices.Concat(bytes.TrimSpace(chain.ChainPEM), []byte("\n"),
			pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	}
	life := leaf.NotAfter.Sub(leaf.NotBefore)
	got.renew = leaf.NotBefore.Add(life * 2 / 3)
	if advice := chain.RenewalInfo; advice != nil && advice.HasWindow() && advice.SelectedTime.Before(leaf.NotAfter) {
		got.renew = advice.SelectedTime
	}
	// The time has passed already if the authority backdates certificates, or if its clock is wrong. Orders must not
	// follow without a pause.
	if now := c.Now(); !got.renew.After(now) {
		got.renew = now.Add(max(leaf.NotAfter.Sub(now)/2, refusedFirst))
	}
	return got, nil
}

// parseLeaf parses the first certificate of a chain in PEM.
func parseLeaf(chain []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(chain)
	if block == nil {
		return nil, errors.New("it is not PEM")
	}
	return x509.ParseCertificate(block.Bytes)
}

// openCurrentLeaf decrypts the current certificate of a host. It returns nil if there is none, or if another authority
// has issued it.
func (c *controller) openCurrentLeaf(ctx context.Context, host string) *x509.Certificate {
	view := c.State.View()
	known, _ := state.Certificates.Get(view, host)
	value, there := state.SecretValues.Get(view, core.SecretValueID(core.CertificateSecret(host), known.Value))
	if !there || !c.Authority.hasIssued(&known) {
		return nil
	}
	data, err := c.Sealer.Open(ctx, &value)
	if err != nil {
		return nil // it cannot be decrypted; an order works without it
	}
	leaf, err := parseLeaf(data)
	if err != nil || len(leaf.AuthorityKeyId) == 0 {
		return nil
	}
	return leaf
}

// storeCertificate encrypts a certificate and writes it to the state, from where the traffic nodes read it.
func (c *controller) storeCertificate(ctx context.Context, host string, got *issued) error {
	secret := core.CertificateSecret(host)
	value := core.SecretValue{
		Format: core.Format, Secret: secret, ID: rand.Text(), Created: c.Now().UTC().Round(0), By: loop.Principal,
	}
	if err := c.Sealer.Seal(ctx, &value, got.pem); err != nil {
		return err
	}
	meta := core.VerbCertificateIssue.By(loop.Principal, "until "+got.leaf.NotAfter.UTC().Format(time.DateOnly))
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		before, _ := state.Certificates.Get(tx, host)
		value.Number = before.Value + 1
		for _, v := range state.SecretValues.Prefix(tx, secret+"/") {
			value.Number = max(value.Number, v.Number+1)
		}
		state.SecretValues.Put(tx, core.SecretValueID(secret, value.Number), value)
		c.destroyValues(tx, secret, value.Number)
		state.Certificates.Put(tx, host, core.HostCertificate{
			Format: core.Format, Host: host, Authority: c.Authority.publicURL(), Value: value.Number,
			Issuer: cmp.Or(got.leaf.Issuer.CommonName, got.leaf.Issuer.String()),
			Serial: hex.EncodeToString(got.leaf.SerialNumber.Bytes()),
			From:   got.leaf.NotBefore.UTC(), Until: got.leaf.NotAfter.UTC(), Renew: got.renew.UTC().Round(0),
		})
		return nil
	})
	if err == nil {
		c.log.Info("a certificate has been issued", "host", host, "until", got.leaf.NotAfter, "renewal", got.renew)
	}
	return err
}

// recordFailure stores why an order has failed, and when to retry: after the back-off, and never before notBefore.
func (c *controller) recordFailure(ctx context.Context, host string, failure error, notBefore time.Time) error {
	text, now := c.Authority.describeError(failure), c.Now().UTC().Round(0)
	if !isRefusal(failure) && notBefore.IsZero() && c.postpone(host, text, now) {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbCertificateFail.By(loop.Principal, text), func(tx *state.Tx) error {
		known, _ := state.Certificates.Get(tx, host)
		first, most := unreachableFirst, unreachableMost
		if isRefusal(failure) {
			first, most = refusedFirst, refusedMost
		}
		wait := retry.Delay(first, most, known.Failures+1)
		if !isRefusal(failure) && notBefore.After(now) {
			wait = unreachableFirst // the authority has said when it is back
		}
		known.Format, known.Host, known.Challenges = core.Format, host, nil
		known.Failure, known.FailedAt, known.Failures, known.Again = text, now, known.Failures+1, now.Add(wait)
		if notBefore.After(known.Again) {
			known.Again = notBefore.UTC().Round(0)
		}
		state.Certificates.Put(tx, host, known)
		return nil
	})
	return err
}

// postponed is the time of a next attempt that is not stored. It holds while the certificate has the sequence number
// seq.
type postponed struct {
	seq   uint64
	again time.Time
}

// postpone plans the next attempt without a record if the same failure is stored, and its back-off has reached the
// maximum (I14).
func (c *controller) postpone(host, failure string, now time.Time) bool {
	view := c.State.View()
	known, _ := state.Certificates.Get(view, host)
	if !cause.IsSame(known.Failure, failure) || len(known.Challenges) > 0 ||
		known.Again.Before(known.FailedAt.Add(unreachableMost)) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.postponed[host] = postponed{seq: state.Certificates.Seq(view, host), again: now.Add(unreachableMost)}
	return true
}

// nextAttempt returns the earliest time of the next order after a failure.
func (c *controller) nextAttempt(r state.Reader, known *core.HostCertificate) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, is := c.postponed[known.Host]; is && p.seq == state.Certificates.Seq(r, known.Host) {
		return p.again
	}
	return known.Again
}

// updateRenewalTime requests the ACME renewal information of a certificate (RFC 9773), and changes the planned renewal
// if it is outside the suggested window. An authority suggests an earlier time before it revokes a certificate.
func (c *controller) updateRenewalTime(ctx context.Context, host string) {
	next := c.Now().Add(renewalInfoInterval)
	defer func() {
		c.mu.Lock()
		c.renewalInfoAt[host] = next
		c.mu.Unlock()
	}()
	leaf := c.openCurrentLeaf(ctx, host)
	if leaf == nil || c.Authority.Directory == "" {
		return
	}
	info, err := c.client.GetRenewalInfo(ctx, leaf)
	if err != nil {
		c.log.Debug("no renewal information from the certificate authority", "host", host, "error", err)
		return
	}
	if info.RetryAfter != nil && info.RetryAfter.After(c.Now()) {
		next = *info.RetryAfter
	}
	isOutside := func(known *core.HostCertificate) bool {
		isCurrent := known.Value != 0 && known.Serial == hex.EncodeToString(leaf.SerialNumber.Bytes())
		return isCurrent && followsAdvice(known.Renew, &info, c.Now())
	}
	if known, _ := state.Certificates.Get(c.State.View(), host); !isOutside(&known) {
		return
	}
	meta := core.VerbCertificatePlan.By(loop.Principal, "the certificate authority suggests another renewal time")
	if _, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		if known, _ := state.Certificates.Get(tx, host); isOutside(&known) {
			known.Renew = info.SelectedTime.UTC().Round(0)
			state.Certificates.Put(tx, host, known)
		}
		return nil
	}); err != nil {
		c.log.Warn("the time of a renewal cannot be stored", "host", host, "error", err)
	}
}

// followsAdvice reports whether a renewal gets the time that the authority suggests. One that is due is never
// postponed: an operator may have asked for it, because the key has leaked.
func followsAdvice(planned time.Time, advice *acme.RenewalInfo, now time.Time) bool {
	window := advice.SuggestedWindow
	return planned.After(now) && (planned.Before(window.Start) || planned.After(window.End))
}

// solver publishes the answer to a challenge for the traffic nodes. It implements acmez.Solver and acmez.Waiter.
type solver struct {
	*controller
	host string
}

// Present implements acmez.Solver: it writes the answer to the state.
func (s *solver) Present(ctx context.Context, challenge acme.Challenge) error {
	_, err := s.State.Update(ctx, core.VerbCertificateOrder.By(loop.Principal, ""), func(tx *state.Tx) error {
		known, _ := state.Certificates.Get(tx, s.host)
		known.Format, known.Host, known.Challenges = core.Format, s.host, map[string]string{
			challenge.Token: challenge.KeyAuthorization,
		}
		state.Certificates.Put(tx, s.host, known)
		return nil
	})
	return err
}

// Wait implements acmez.Waiter: it returns when all traffic nodes can answer, or after readyTimeout if at least one
// can.
func (s *solver) Wait(ctx context.Context, _ acme.Challenge) error {
	watch := s.State.Watch()
	defer watch.Stop()
	timeout := time.NewTimer(readyTimeout)
	defer timeout.Stop()
	for {
		ready, pending := s.checkChallengeRoutes()
		if ready && len(pending) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
		case <-timeout.C:
			if ready {
				s.log.Warn("some traffic nodes cannot answer the certificate authority", "host", s.host,
					"nodes", strings.Join(pending, "; "))
				return nil
			}
			return core.Errorf(core.CodeUnavailable, "no traffic node can answer the certificate authority: %s",
				cmp.Or(strings.Join(pending, "; "), "there is none"))
		}
	}
}

// checkChallengeRoutes reports whether any traffic target can answer for the host. pending has those that cannot yet,
// with the reasons.
func (s *solver) checkChallengeRoutes() (ready bool, pending []string) {
	view := s.State.View()
	for _, spec := range planChallengeRoutes(view,
		slices.DeleteFunc(state.ManagedRoutes(view), func(r core.RouteSpec) bool { return r.Host != s.host }), &s.Authority) {
		route, there := state.Routes.Get(view, spec.Name)
		if !there || route.Removed || route.Challenge != findTLSAnswer(view, &spec) {
			pending = append(pending, "its route is being written")
			continue
		}
		at, missing := planning.Confirmations(view, &route)
		ready = ready || len(at) > 0
		for _, target := range slices.Sorted(maps.Keys(missing)) {
			pending = append(pending,
				fmt.Sprintf("%s: %s", target, cmp.Or(missing[target], "it does not listen at "+spec.Listen+" yet")))
		}
	}
	return ready, pending
}

// CleanUp implements acmez.Solver. It does nothing: storeCertificate and recordFailure delete the answers.
func (s *solver) CleanUp(context.Context, acme.Challenge) error { return nil }
