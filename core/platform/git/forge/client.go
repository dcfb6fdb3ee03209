// Package forge calls the HTTP APIs of GitHub, GitLab and Gitea for merge requests, comments and statuses of commits,
// and authenticates their webhooks.
package forge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/outbound"
)

const (
	maxAnswerBytes = 16 << 20
	maxPages       = 20
	maxRetryAfter  = time.Hour
)

// Client calls the API of a forge for one repository.
type Client struct {
	Spec  core.ForgeSpec
	Token string
	HTTP  *http.Client
}

// Error is an answer of a forge that reports a failure.
type Error struct {
	Request    string
	Status     int
	RetryAfter time.Duration // 0: no rate limit was reached
	body       string        // not part of the message, because it may repeat the token
}

// Error implements error.
func (e *Error) Error() string {
	text := fmt.Sprintf("%s: the forge answers %d %s", e.Request, e.Status, http.StatusText(e.Status))
	switch {
	case e.RetryAfter > 0:
		return text + ": the rate limit is reached; use a longer interval and a webhook"
	case e.Status == http.StatusUnauthorized, e.Status == http.StatusForbidden:
		return text + ": check that the token is valid, and may write statuses and comments"
	case e.Status == http.StatusNotFound:
		return text + ": check api and repository, and that the token has access"
	}
	return text
}

func (c *Client) isGitLab() bool { return c.Spec.Kind == core.ForgeGitLab }

// call sends a request for a path below the repository, and returns the body and the header of the answer.
func (c *Client) call(ctx context.Context, method, path string, fields map[string]string) ([]byte, http.Header, error) {
	base := c.Spec.API + "/repos/" + c.Spec.Repository
	if c.isGitLab() {
		base = c.Spec.API + "/projects/" + url.PathEscape(c.Spec.Repository)
	}
	var body bytes.Buffer
	if fields != nil {
		if err := json.NewEncoder(&body).Encode(fields); err != nil {
			return nil, nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, base+path, &body)
	if err != nil {
		return nil, nil, err
	}
	request.Header = http.Header{
		"Authorization": {"Bearer " + c.Token}, "Accept": {"application/json"}, "Content-Type": {"application/json"},
		"User-Agent": {"instar"},
	}
	response, err := c.HTTP.Do(request)
	if err != nil {
		return nil, nil, outbound.Explain(err)
	}
	defer response.Body.Close() //nolint:errcheck // read only
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	name := method + " " + request.URL.EscapedPath()
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	case response.StatusCode >= http.StatusMultipleChoices:
		return nil, nil, &Error{
			Request: name, Status: response.StatusCode, RetryAfter: retryAfter(response, answer), body: string(answer),
		}
	case len(answer) > 0 && !json.Valid(answer):
		return nil, nil, fmt.Errorf("%s: the answer is not JSON: check the attribute api", name)
	}
	return answer, response.Header, nil
}

func retryAfter(response *http.Response, body []byte) time.Duration {
	if seconds, err := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 31); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if reset, err := strconv.ParseInt(response.Header.Get("X-Ratelimit-Reset"), 10, 64); err == nil &&
		response.Header.Get("X-Ratelimit-Remaining") == "0" {
		return min(max(time.Until(time.Unix(reset, 0)), time.Second), maxRetryAfter)
	}
	// "Rate limits for the REST API" of GitHub: a secondary limit may have only this message, and lasts a minute.
	isSecondary := response.StatusCode == http.StatusForbidden && bytes.Contains(body, []byte("secondary rate limit"))
	if isSecondary || response.StatusCode == http.StatusTooManyRequests {
		return time.Minute
	}
	return 0
}

// list reads the pages of a list. It counts the pages itself, so that a link in an answer cannot send the token
// elsewhere.
func list[T any](ctx context.Context, c *Client, path string, query url.Values) (all []T, _ error) {
	if c.Spec.Kind == core.ForgeGitea {
		query.Set("limit", "50")
	} else {
		query.Set("per_page", "100")
	}
	for page := 1; page <= maxPages; page++ {
		query.Set("page", strconv.Itoa(page))
		answer, header, err := c.call(ctx, http.MethodGet, path+"?"+query.Encode(), nil)
		if err != nil {
			return nil, err
		}
		var items []T
		if err := json.Unmarshal(answer, &items); err != nil {
			return nil, fmt.Errorf("GET %s: %w", path, err)
		}
		all = append(all, items...)
		if !strings.Contains(header.Get("Link"), `rel="next"`) {
			break
		}
	}
	return all, nil
}
