package acme

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/textfile"
)

// Authority is the certificate authority that issues certificates by ACME. There is no default here, so that tests
// never contact a real one: the configuration of a node sets it.
type Authority struct {
	Directory string // the URL of its ACME directory; empty: no authority
	Root      string // a PEM file with root certificates that are trusted for its server, beside those of the system
	// Listen is the address where traffic nodes answer challenges; empty: ":80". Without a host, the host of the
	// route's listener is used.
	Listen string
	// KeyID and KeyFile are for authorities that require an external account. The file has its HMAC key in base64.
	KeyID, KeyFile string
	// Challenge is the type of challenge for routes whose traffic driver supports it: acme.ChallengeTypeTLSALPN01.
	// Other routes, and all if it is empty, have acme.ChallengeTypeHTTP01.
	Challenge string
	// DNS answers the challenges for the hosts in its zones, whatever Challenge says.
	DNS []DNS
}

// defaultListen has the port that authorities connect to for HTTP-01 challenges.
const defaultListen = ":80"

// requestTimeout is the timeout of one request to an authority.
const requestTimeout = 30 * time.Second

func (a *Authority) newClient(version string) *acme.Client {
	return &acme.Client{
		Directory: a.Directory, UserAgent: "instar/" + cmp.Or(version, "0"), PollTimeout: 2 * time.Minute,
		HTTPClient: &http.Client{Transport: &retryAfterTransport{authority: a}, Timeout: requestTimeout},
	}
}

// retryAfterTransport stores the Retry-After of responses 429 and 503 where withRetryAfter says.
type retryAfterTransport struct {
	authority *Authority

	mu   sync.Mutex
	base http.RoundTripper
}

type retryAfterKey struct{}

// withRetryAfter returns a context whose requests store the authority's Retry-After in notBefore.
func withRetryAfter(ctx context.Context, notBefore *time.Time) context.Context {
	return context.WithValue(ctx, retryAfterKey{}, notBefore)
}

// RoundTrip implements http.RoundTripper.
func (p *retryAfterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	base, err := p.loadTransport()
	if err != nil {
		return nil, err
	}
	resp, err := base.RoundTrip(r)
	if err == nil && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable) {
		if notBefore, ok := r.Context().Value(retryAfterKey{}).(*time.Time); ok {
			*notBefore = parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
		}
	}
	return resp, err
}

// loadTransport makes the transport at the first request, because the file with the root certificate may not exist when
// instard starts.
func (p *retryAfterTransport) loadTransport() (http.RoundTripper, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.base != nil {
		return p.base, nil
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if p.authority.Root != "" {
		pem, err := textfile.Read(p.authority.Root)
		if err != nil {
			return nil, core.Errorf(core.CodeInvalid, "the root certificate of the certificate authority: %w", err)
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, core.Errorf(core.CodeInvalid,
				"the root certificate of the certificate authority: %s has no certificate in PEM", p.authority.Root)
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	}
	p.base = transport
	return transport, nil
}

// parseRetryAfter parses a number of seconds or an HTTP date. It returns the zero time if the text is neither.
func parseRetryAfter(text string, now time.Time) time.Time {
	if seconds, err := strconv.Atoi(text); err == nil && seconds > 0 {
		return now.Add(time.Duration(seconds) * time.Second)
	}
	at, _ := http.ParseTime(text)
	return at
}

// describeError returns the reason for a failed order as users see it: the authority's own text if it has answered.
func (a *Authority) describeError(err error) string {
	if e, ok := core.AsError(err); ok {
		return e.Message
	}
	var problem acme.Problem
	if errors.As(err, &problem) {
		reasons := []string{cmp.Or(problem.Detail, problem.Title, problem.Type, "an error without a reason")}
		for _, sub := range problem.Subproblems {
			reasons = append(reasons, strings.TrimPrefix(sub.Identifier.Value+": "+sub.Detail, ": "))
		}
		return fmt.Sprintf("%s says: %s", a.displayName(), strings.Join(reasons, "; "))
	}
	var request *url.Error
	if errors.As(err, &request) {
		return fmt.Sprintf("%s cannot be reached: %s%s", a.displayName(), request.Err, outbound.Advice(request.Error()))
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("%s has not answered in time: %s", a.displayName(), a.withoutPassword(err))
	}
	return a.withoutPassword(err)
}

func (a *Authority) withoutPassword(err error) string {
	return strings.ReplaceAll(err.Error(), a.Directory, a.publicURL())
}

// publicURL returns the directory as the state and the logs get it.
func (a *Authority) publicURL() string { return nodesettings.WithoutPassword(a.Directory) }

// hasIssued reports whether a certificate is from this authority. Earlier releases have stored its whole URL.
func (a *Authority) hasIssued(known *core.HostCertificate) bool {
	return nodesettings.WithoutPassword(known.Authority) == a.publicURL()
}

// displayName returns the host of the directory URL, by which users know the authority.
func (a *Authority) displayName() string {
	if u, err := url.Parse(a.Directory); err == nil && u.Host != "" {
		return u.Host
	}
	return "the certificate authority"
}

// isRefusal reports whether the authority has answered with an error.
func isRefusal(err error) bool {
	var problem acme.Problem
	return errors.As(err, &problem) && problem.Status != http.StatusServiceUnavailable
}
