package advisories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/kit/silence"
)

const (
	// mostBytes is the maximum size of a file with advisories. The largest databases have some 100 MB.
	mostBytes    = 4 << 30
	mostRedirect = 10
)

func newClient() *http.Client {
	return &http.Client{
		Transport: silence.Transport{Next: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
			TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 5 * time.Second, ForceAttemptHTTP2: true,
		}},
		CheckRedirect: func(next *http.Request, before []*http.Request) error {
			if len(before) >= mostRedirect {
				return fmt.Errorf("stopped after %d redirects", mostRedirect)
			}
			if before[len(before)-1].URL.Scheme == "https" && next.URL.Scheme != "https" {
				return errors.New("refused a redirect from https to " + next.URL.Scheme)
			}
			return nil
		},
	}
}

func checkLocation(location string) error {
	u, err := url.Parse(location)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return core.Errorf(core.CodeInvalid,
			"%q is not a URL that advisories can be read from (example: https://advisories.example.com/all.zip)", location)
	case u.User != nil:
		return core.Errorf(core.CodeInvalid,
			"a URL of advisories must not hold a password: everybody who reads the log would see it").
			WithHint("fetch the file yourself, and import it")
	}
	return nil
}

// got is the result of a download. Without a digest, the document has not changed.
type got struct {
	digest    core.Digest
	size      int64
	validator string
}

// download reads a URL into a document, unless the document still has the version of validator.
func (l *Library) download(ctx context.Context, location, validator string) (got, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return got{}, core.Errorf(core.CodeInvalid, "%w", err)
	}
	request.Header.Set("User-Agent", "instard")
	if strings.HasPrefix(validator, `"`) || strings.HasPrefix(validator, `W/"`) {
		request.Header.Set("If-None-Match", validator)
	} else if validator != "" {
		request.Header.Set("If-Modified-Since", validator)
	}
	answer, err := l.client.Do(request)
	if err != nil {
		return got{}, unreachable(ctx, location, err)
	}
	defer func() { _ = answer.Body.Close() }() // the body was read completely, or is not needed
	switch {
	case answer.StatusCode == http.StatusNotModified && validator != "":
		return got{validator: validator}, nil
	case answer.StatusCode != http.StatusOK:
		code := core.CodeInvalid
		if answer.StatusCode >= http.StatusInternalServerError || answer.StatusCode == http.StatusTooManyRequests {
			code = core.CodeUnavailable
		}
		return got{}, core.Errorf(code, "%s answers %s", location, answer.Status)
	case answer.ContentLength > mostBytes:
		return got{}, tooLarge(location)
	}
	body := &remoteReader{r: io.LimitReader(answer.Body, mostBytes+1)}
	digest, size, err := l.Documents.AddDocument(ctx, body)
	switch {
	case err != nil && body.err != nil:
		return got{}, unreachable(ctx, location, err)
	case err != nil:
		return got{}, err
	case size > mostBytes:
		return got{}, tooLarge(location)
	}
	is := got{digest: digest, size: size, validator: answer.Header.Get("ETag")}
	if is.validator == "" {
		is.validator = answer.Header.Get("Last-Modified")
	}
	return is, nil
}

func tooLarge(location string) error {
	return core.Errorf(core.CodeTooLarge, "%s has over %d GiB", location, mostBytes>>30)
}

func unreachable(ctx context.Context, location string, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	advice := outbound.Advice(err.Error())
	var wrapped *url.Error
	if errors.As(err, &wrapped) { // its text also contains the URL
		err = wrapped.Err
	}
	return core.Errorf(core.CodeUnavailable, "%s cannot be read: %w%s", location, err, advice)
}

// remoteReader stores an error of the network, to tell it from one of the disk.
type remoteReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (c *remoteReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		c.err = err
	}
	return n, err
}
