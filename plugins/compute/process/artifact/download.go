package artifact

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// maxRedirects is the same as in net/http.
const maxRedirects = 10

// download is an http or https URL.
type download struct {
	url    *url.URL
	limits Limits
}

func (d download) isLocal() bool { return false }

// client follows redirects, but not from https to http, and has timeouts.
var client = &http.Client{
	Transport: silence.Transport{Limit: silence.ShortLimit, Next: &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     5 * time.Second,
		DisableCompression:  true, // the checksum is of the unmodified bytes
	}},
	CheckRedirect: func(req *http.Request, via []*http.Request) error {
		if len(via) >= maxRedirects {
			return fmt.Errorf("stopped after %d redirects", maxRedirects)
		}
		if via[len(via)-1].URL.Scheme == "https" && req.URL.Scheme != "https" {
			return errors.New("refused a redirect from https to " + req.URL.Scheme)
		}
		return nil
	},
}

func (d download) stream(ctx context.Context, w io.Writer, progress Progress) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.url.String(), nil)
	if err != nil {
		return refuse("%w", err)
	}

	resp, err := client.Do(req)
	if err != nil {
		return d.failed(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return d.refused(resp)
	}
	if err := copyLimited(ctx, w, resp.Body, resp.ContentLength, d.limits, progress); err != nil {
		return d.failed(ctx, err)
	}
	return nil
}

// failed adds the code Unavailable to errors of the network, which can be retried. It does not change errors of the
// disk or of the artifact.
func (d download) failed(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var network *url.Error
	var conn net.Error
	if errors.As(err, &network) || errors.As(err, &conn) || errors.Is(err, io.ErrUnexpectedEOF) {
		return sdk.Unavailable(5*time.Second, "download %s: %w", d.url.Redacted(), err)
	}
	return err
}

func (d download) refused(resp *http.Response) error {
	where := d.url.Redacted()
	switch code := resp.StatusCode; {
	case code == http.StatusNotFound || code == http.StatusGone:
		return sdk.NotFound("artifact source %s: the server answered %s", where, resp.Status)
	case code == http.StatusTooManyRequests || code >= 500:
		return sdk.Unavailable(10*time.Second, "artifact source %s: the server answered %s", where, resp.Status)
	}
	return refuse("%s: the server answered %s", where, resp.Status)
}
