package receiver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// webhook posts each delivery: records as a JSON array, a tree head as it is. An answer with status 2xx confirms it.
type webhook struct {
	url         string
	template    string // of notices
	credentials Credentials
}

// Send implements Receiver.
func (w *webhook) Send(ctx context.Context, d *Delivery) error {
	body, kind := []byte(d.TreeHead), "text/plain; charset=utf-8"
	address, err := w.address()
	if err != nil {
		return err
	}
	if d.Notices != nil {
		body, err = noticesBody(w.template, d.Notices)
		if err != nil {
			return err
		}
		kind = "application/json"
	} else if d.TreeHead == "" {
		body, kind = encode(d.Records), "application/json"
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		// the error would repeat the address
		return core.Errorf(core.CodeInvalid, "node %s: the address of the webhook is not valid", w.credentials.Node)
	}
	request.Header.Set("Content-Type", kind)
	request.Header.Set("User-Agent", "instard")
	if err := w.authorize(request, d.Name, body); err != nil {
		return err
	}
	config, err := w.credentials.tls(request.URL.Hostname())
	if err != nil {
		return err
	}
	// With a new connection for each delivery, renewed certificates are used immediately.
	client := http.Client{
		// a redirect would send the token to another server
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: silence.Transport{Limit: idleTimeout, Next: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true, ForceAttemptHTTP2: true,
			DialContext: dial, TLSHandshakeTimeout: idleTimeout,
		}},
	}
	answer, err := client.Do(request)
	if err != nil {
		return unreachable(w.url, err)
	}
	defer func() { _ = answer.Body.Close() }() // the status is enough

	// The body only explains a refusal, so a receiver must not hold the stream with it.
	defer time.AfterFunc(idleTimeout, cancel).Stop()
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 64<<10))
	return w.checkStatus(answer, said)
}

// address returns the address of the webhook. If a part of it is secret, the whole address is in a file, and the stream
// has its beginning.
func (w *webhook) address() (string, error) {
	secret, err := w.credentials.read(fileURL)
	if err != nil || len(secret) == 0 {
		return w.url, err
	}
	if !strings.HasPrefix(string(secret), strings.TrimSuffix(w.url, "/")+"/") {
		return "", core.Errorf(core.CodeInvalid, "node %s: the address in the file %s in %s does not begin with %s",
			w.credentials.Node, fileURL, w.credentials.Dir, w.url)
	}
	return string(secret), nil
}

// authorize adds the token and the signature, if the files for them exist.
func (w *webhook) authorize(request *http.Request, name string, body []byte) error {
	token, err := w.credentials.read(fileToken)
	if err != nil {
		return err
	}
	if len(token) > 0 {
		request.Header.Set("Authorization", "Bearer "+string(token))
	}
	secret, err := w.credentials.read(fileSecret)
	if err != nil {
		return err
	}
	at := time.Now()
	request.Header.Set(standardwebhooks.HeaderWebhookID, name)
	request.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(at.Unix(), 10))
	if len(secret) == 0 {
		return nil
	}
	signer, err := standardwebhooks.NewWebhookRaw(secret)
	if strings.HasPrefix(string(secret), "whsec_") {
		signer, err = standardwebhooks.NewWebhook(string(secret))
	}
	if err != nil {
		return core.Errorf(core.CodeInvalid, "node %s: the file %s in %s is not a valid webhook key",
			w.credentials.Node, fileSecret, w.credentials.Dir).
			WithHint("whsec_ is followed by base64; anything else is used as it is")
	}
	signature, err := signer.Sign(name, at, body)
	request.Header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	return err
}

// reasonPattern matches the reasons that Slack gives, such as channel_is_archived. Other bodies can repeat secrets, or
// differ each time.
var reasonPattern = regexp.MustCompile(`^[a-z]{1,20}(_[a-z]{1,20}){1,5}$`)

// checkStatus returns the error for the status of an answer.
func (w *webhook) checkStatus(answer *http.Response, body []byte) error {
	said := strconv.Itoa(answer.StatusCode) + " " + http.StatusText(answer.StatusCode)
	if reasonPattern.Match(body) {
		said += " (" + string(body) + ")"
	}
	switch code := answer.StatusCode; {
	case code >= 200 && code < 300:
		return nil
	case code == http.StatusRequestEntityTooLarge:
		return core.Errorf(core.CodeTooLarge, "%s answers %s", hostOf(w.url), said)
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		return core.Errorf(core.CodeDenied, "%s answers %s", hostOf(w.url), said).
			WithHint("node %s has these files in %s: %s",
				w.credentials.Node, w.credentials.Dir, joinNames(w.credentials.Names()))
	case code >= 300 && code < 400:
		return core.Errorf(core.CodeInvalid, "%s answers %s: redirects are not followed", hostOf(w.url), said).
			WithHint("give the address that it names")
	default:
		err := core.Errorf(core.CodeUnavailable, "%s answers %s", hostOf(w.url), said)
		err.RetryAfter = retryAfter(answer.Header.Get("Retry-After"))
		return err
	}
}

// longestRetryAfter limits the pause that a receiver can ask for.
const longestRetryAfter = time.Hour

// retryAfter returns the pause that a header Retry-After asks for, in seconds or as a date; 0: none.
func retryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseFloat(header, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, longestRetryAfter.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(time.Until(at), 0), longestRetryAfter)
	}
	return 0
}

func joinNames(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

func hostOf(address string) string {
	target, err := url.Parse(address)
	if err != nil {
		return address
	}
	return target.Host
}

// unreachable explains why nothing was sent. It leaves out the local port, so that repeated failures have the same
// text.
func unreachable(address string, err error) error {
	var broken *net.OpError
	var slow net.Error
	advice := outbound.Advice(err.Error())
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case errors.As(err, &slow) && slow.Timeout():
		return core.Errorf(core.CodeUnavailable, "%s does not answer%s", hostOf(address), advice)
	case errors.As(err, &broken):
		return core.Errorf(core.CodeUnavailable, "%s: %w%s", hostOf(address), broken.Err, advice)
	}
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	return core.Errorf(core.CodeUnavailable, "%s: %w%s", hostOf(address), err, advice)
}
