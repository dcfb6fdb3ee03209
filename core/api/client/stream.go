package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// maxLine is the longest line of a stream in bytes. It has room for an object of a mebibyte with escaped characters.
const maxLine = 8 << 20

// Logs yields the output of an instance, oldest first. With follow it continues until ctx ends or the instance is gone.
// tail is the maximum number of existing lines; 0: all.
func (c *Client) Logs(ctx context.Context, instance string, follow bool, tail int) iter.Seq2[core.LogLine, error] {
	q := url.Values{"follow": {strconv.FormatBool(follow)}, "tail": {strconv.Itoa(tail)}}
	return c.logLines(ctx, instance, call{
		method: http.MethodGet, path: "/v1/instances/" + url.PathEscape(instance) + "/logs", query: q,
	}, follow)
}

// EndedLogs returns the last output of the instances of a service that were destroyed last; of one, unless instance is
// empty.
func (c *Client) EndedLogs(ctx context.Context, service, instance string) (core.EndedOutputs, error) {
	return get[core.EndedOutputs](ctx, c, "/v1/services/"+url.PathEscape(service)+"/ended-logs",
		url.Values{"instance": {instance}})
}

// SearchLogs yields the matching lines that the nodes keep of a service, oldest first, and an entry for each node whose
// lines may be missing. An interrupted answer ends with an error.
func (c *Client) SearchLogs(ctx context.Context, s core.LogSearch) iter.Seq2[core.LogEntry, error] {
	q := url.Values{
		"instance": {s.Instance}, "revision": {strconv.Itoa(s.Revision)}, "text": {s.Text}, "tail": {strconv.Itoa(s.Tail)},
	}
	for name, at := range map[string]time.Time{"since": s.Since, "until": s.Until} {
		if !at.IsZero() {
			q.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	req := call{method: http.MethodGet, path: "/v1/services/" + url.PathEscape(s.Service) + "/logs", query: q}
	return func(yield func(core.LogEntry, error) bool) {
		for entry, err := range decodeLines[core.LogEntry](ctx, c, s.Service, req) {
			if entry.End || !yield(entry, err) || err != nil {
				return
			}
		}
		yield(core.LogEntry{}, core.Errorf(core.CodeUnavailable, "the search of %s was interrupted", s.Service))
	}
}

// decodeLines yields the lines of an answer. Errors name what as their source.
func decodeLines[T any](ctx context.Context, c *Client, what string, req call) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		resp, err := c.send(ctx, req)
		if err != nil {
			var none T
			yield(none, err)
			return
		}
		defer func() { _ = resp.Body.Close() }() // a stream's end is seen by reading it
		dec := json.NewDecoder(resp.Body)
		for {
			var line T
			err := dec.Decode(&line)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(line, fmt.Errorf("logs of %s: %w", what, brokenStreamError{err}))
				return
			}
			if !yield(line, nil) {
				return
			}
		}
	}
}

// Watch selects what a watch sends.
type Watch struct {
	After     uint64 // begin after this sequence number; 0 with FromStart unset: now
	FromStart bool
	Kinds     []core.Kind
	Service   string
}

// Watch yields changes. It reconnects and continues at the same position until ctx ends. An event with an empty Kind
// has only the position of the stream. The sequence ends with ctx's error, or with the daemon's refusal.
func (c *Client) Watch(ctx context.Context, w Watch) iter.Seq2[core.Event, error] {
	return func(yield func(core.Event, error) bool) {
		pause := retry.Backoff{First: 100 * time.Millisecond, Most: 5 * time.Second}
		for {
			more, err := c.watchOnce(ctx, &w, func(e core.Event) bool {
				pause.Reset()
				return yield(e, nil)
			})
			if !more {
				return
			}
			if ctx.Err() != nil {
				yield(core.Event{}, ctx.Err())
				return
			}
			if err != nil && !core.Retryable(err) {
				yield(core.Event{}, err)
				return
			}
			_ = pause.Wait(ctx) // the next attempt reports the end of ctx
		}
	}
}

// watchOnce reads one connection to its end and moves w.After along. It returns false when the
// consumer wants no more.
func (c *Client) watchOnce(ctx context.Context, w *Watch, yield func(core.Event) bool) (bool, error) {
	q := url.Values{
		"after": {strconv.FormatUint(w.After, 10)}, "from_start": {strconv.FormatBool(w.FromStart && w.After == 0)},
	}
	for _, k := range w.Kinds {
		q.Add("kind", string(k))
	}
	if w.Service != "" {
		q.Set("service", w.Service)
	}
	resp, err := c.once(ctx, call{method: http.MethodGet, path: "/v1/watch", query: q, isResumed: true}, nil)
	if err != nil {
		return true, err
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
		event, id, err := m.take()
		if err != nil {
			return true, err
		}
		if !yield(event) {
			return false, nil
		}
		w.After = max(w.After, id)
	}
	if err := scan.Err(); err != nil {
		return true, core.Errorf(core.CodeUnavailable, "the connection of the watch broke: %w", err)
	}
	return true, nil
}

// message collects the fields of one server-sent event.
type message struct {
	event, data string
	id          uint64
}

func (m *message) add(line string) {
	field, value, _ := strings.Cut(line, ":")
	value = strings.TrimPrefix(value, " ")
	switch field {
	case "event":
		m.event = value
	case "data":
		m.data += value
	case "id":
		if id, err := strconv.ParseUint(value, 10, 64); err == nil {
			m.id = id
		}
	}
}

func (m *message) take() (core.Event, uint64, error) {
	defer func() { *m = message{} }()
	var e core.Event
	if m.data == "" {
		return e, m.id, nil
	}
	if err := json.Unmarshal([]byte(m.data), &e); err != nil {
		return e, 0, core.Errorf(core.CodeInternal, "an event of the watch does not decode: %w", err)
	}
	return e, m.id, nil
}
