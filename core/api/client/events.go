package client

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Events selects what Notices yields.
type Events struct {
	After     uint64        // start after this record; 0: now, or according to FromStart or Since
	FromStart bool          // start with the first record
	Since     time.Duration // start this time ago
	Follow    bool          // do not end, and wait for new notices
	Service   string        // only notices of this service; empty: all
}

// Notices yields notices, oldest first. If the connection breaks, it reconnects and continues with the next notice.
// Without Follow it ends after the notices that existed when it was called. With Follow it ends with an error: that of
// ctx, or the refusal of the daemon.
func (c *Client) Notices(ctx context.Context, e Events) iter.Seq2[core.Notice, error] {
	return func(yield func(core.Notice, error) bool) {
		pause := retry.Backoff{First: 100 * time.Millisecond, Most: 5 * time.Second}
		for attempt := 1; ; attempt++ {
			complete, err := c.noticesOnce(ctx, &e, func(n core.Notice) bool {
				pause.Reset()
				attempt = 0
				return yield(n, nil)
			})
			switch {
			case complete:
				return
			case ctx.Err() != nil:
				yield(core.Notice{}, ctx.Err())
				return
			case err != nil && (!core.Retryable(err) || !e.Follow && attempt == attempts):
				yield(core.Notice{}, err)
				return
			}
			_ = pause.Wait(ctx) // the next attempt reports the end of ctx
		}
	}
}

func (e *Events) query() url.Values {
	q := url.Values{"after": {strconv.FormatUint(e.After, 10)}, "end": {strconv.FormatBool(!e.Follow)}}
	if e.After == 0 && e.FromStart {
		q.Set("from_start", "true")
	}
	if e.After == 0 && e.Since > 0 {
		q.Set("since", e.Since.String())
	}
	if e.Service != "" {
		q.Set("service", e.Service)
	}
	return q
}

// noticesOnce yields the notices of one connection, and sets e.After to the last one. complete reports that the caller
// needs no more, or that there are no more.
func (c *Client) noticesOnce(ctx context.Context, e *Events, yield func(core.Notice) bool) (complete bool, err error) {
	resp, err := c.once(ctx, call{method: http.MethodGet, path: "/v1/events", query: e.query(), isResumed: true}, nil)
	if err != nil {
		return false, err
	}
	defer func() { _ = resp.Body.Close() }() // a stream's end is seen by reading it
	scan := bufio.NewScanner(resp.Body)
	scan.Buffer(make([]byte, 64<<10), maxLine)
	var m message
	for scan.Scan() {
		if line := scan.Text(); line != "" {
			m.add(line)
			continue
		}
		if m.event == "notice" {
			var n core.Notice
			if err := json.Unmarshal([]byte(m.data), &n); err != nil {
				return false, core.Errorf(core.CodeInternal, "an event does not decode: %w", err)
			}
			if !yield(n) {
				return true, nil
			}
		}
		e.After = max(e.After, m.id)
		m = message{}
	}
	if err := scan.Err(); err != nil {
		return false, core.Errorf(core.CodeUnavailable, "the connection broke while events were read: %w", err)
	}
	return !e.Follow, nil
}

// Metrics reads a node's metrics in Prometheus' text format.
func (c *Client) Metrics(ctx context.Context) ([]byte, error) {
	resp, err := c.namedNode().send(ctx, call{method: http.MethodGet, path: "/metrics"})
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, core.Errorf(core.CodeUnavailable, "the connection broke while the metrics were read: %w", err)
	}
	return data, nil
}

// Debug writes a node's diagnostics bundle, a gzipped tar, to w.
func (c *Client) Debug(ctx context.Context, w io.Writer) error {
	resp, err := c.namedNode().send(ctx, call{method: http.MethodGet, path: "/v1/debug"})
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	if _, err := io.Copy(w, resp.Body); err != nil {
		return core.Errorf(core.CodeUnavailable, "the connection broke while the bundle was read: %w", err)
	}
	return nil
}
