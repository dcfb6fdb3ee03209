package git

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"

	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/kit/silence"
)

const (
	connectTimeout = 30 * time.Second
	maxRedirects   = 5
)

// dial connects to a server, for HTTP and SSH. Tests replace it.
var dial = (&net.Dialer{Timeout: connectTimeout}).DialContext

// NewHTTPClient returns a client for a Git server or a forge. It trusts the certificates in ca (PEM) in addition to
// those of the machine.
func NewHTTPClient(ca string) *http.Client {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM([]byte(ca))
	return &http.Client{CheckRedirect: checkRedirect, Transport: silence.Transport{Next: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial,
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: connectTimeout,
	}}}
}

// checkRedirect keeps credentials on the declared server. It also refuses a redirect that turns a write into a read.
func checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	if len(via) > maxRedirects || next.URL.Scheme != first.URL.Scheme || next.URL.Host != first.URL.Host ||
		next.Method != first.Method {
		return fmt.Errorf("the server redirects to %s://%s%s: if the repository has moved, declare its new address",
			next.URL.Scheme, next.URL.Host, next.URL.EscapedPath())
	}
	return nil
}

func connectHTTP(a Access) (connection, error) {
	endpoint, err := transport.NewEndpoint(a.URL.String())
	if err != nil {
		return nil, err
	}
	var auth transport.AuthMethod
	if a.Secret != "" {
		auth = &githttp.BasicAuth{Username: cmp.Or(a.Username, "x-access-token"), Password: a.Secret}
	}
	client := *a.HTTP
	client.Transport = checkedTransport{client.Transport}
	return githttp.NewClient(&client).NewUploadPackSession(endpoint, auth)
}

// checkedTransport passes only answers of a Git server to go-git, which would read any other page without a limit, and
// quote it in its error. Such a page may repeat the credentials.
type checkedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if err := checkResponse(response); err != nil {
		_ = response.Body.Close() // it is not needed
		return nil, err
	}
	if request.Method == http.MethodGet || response.StatusCode != http.StatusOK {
		response.Body = limitedBody(response.Body, maxRefsBytes)
	}
	return response, nil
}

func checkResponse(response *http.Response) error {
	switch code := response.StatusCode; {
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return fmt.Errorf("access denied (HTTP %d): check that the credentials are valid and may read the repository", code)
	case code == http.StatusNotFound:
		return errors.New("repository not found (HTTP 404): check the URL, and that the credentials may read it")
	case code >= http.StatusBadRequest:
		return fmt.Errorf("the server answers %d %s", code, http.StatusText(code))
	case code < http.StatusMultipleChoices &&
		!strings.HasPrefix(response.Header.Get("Content-Type"), "application/x-git-"):
		return errors.New(
			"the answer is not from a Git server: use the URL for git clone, and check for a login page in front of it")
	}
	return nil
}

// explain shortens an error of a connection, and adds a remedy if there is one.
func explain(err error) error {
	advice := ""
	if request, is := errors.AsType[*url.Error](err); is {
		err, advice = request.Err, outbound.Advice(request.Error())
	}
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		return fmt.Errorf("%w: declare the server's certificate authority with ca%s", err, advice)
	}
	if advice != "" {
		return fmt.Errorf("%w%s", err, advice)
	}
	if errors.Is(err, transport.ErrEmptyRemoteRepository) || errors.Is(err, packp.ErrEmptyAdvRefs) {
		return errors.New("the repository is empty: push the branch")
	}
	return err
}
