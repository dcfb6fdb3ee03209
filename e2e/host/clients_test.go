package host_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// call sends a request to the route of the machine. net/http repeats no POST that may have arrived.
func (s *server) call(ctx context.Context, c *http.Client, method, path, body string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+s.Address()+":8080"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.Do(request)
	if err != nil || response.StatusCode == http.StatusOK {
		return response, err
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body)
	return nil, fmt.Errorf("%s: %s", response.Status, text)
}

func (s *server) client(keepAlive bool) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: s.network.Dial, DisableKeepAlives: !keepAlive}}
}

// rows returns the rows of the database, as soon as the route answers.
func (s *server) rows() []string {
	s.t.Helper()
	var text []byte
	s.await("the rows of the database", func() error {
		response, err := s.call(s.patiently(), s.client(false), http.MethodGet, "/rows", "")
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		text, err = io.ReadAll(response.Body)
		return err
	})
	return strings.Split(string(text), "\n")
}

// lastRow is the number of the last row that any writer has sent.
var lastRow atomic.Int64

// writers store numbered rows, one over a connection that it keeps, and one over new connections.
type writers struct {
	s    *server
	stop func()

	mu           sync.Mutex
	acknowledged []string
	failures     []string
}

func (s *server) startWriters() *writers {
	s.t.Helper()
	return s.startWritersAt("/rows")
}

func (s *server) startWritersAt(path string) *writers {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	var group sync.WaitGroup
	w := &writers{s: s, stop: func() { cancel(); group.Wait() }}
	s.t.Cleanup(w.stop)
	for _, keepAlive := range []bool{true, false} {
		group.Go(func() { w.write(ctx, s.client(keepAlive), path) })
	}
	w.awaitMore()
	return w
}

func (w *writers) write(ctx context.Context, c *http.Client, path string) {
	defer c.CloseIdleConnections()
	for {
		row := fmt.Sprint(lastRow.Add(1))
		response, err := w.s.call(ctx, c, http.MethodPost, path, row)
		w.mu.Lock()
		if err == nil {
			_ = response.Body.Close() // it is empty
			w.acknowledged = append(w.acknowledged, row)
		} else if ctx.Err() == nil {
			w.failures = append(w.failures, time.Now().Format("15:04:05.000 ")+err.Error())
		}
		w.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (w *writers) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

func (w *writers) awaitMore() {
	w.s.t.Helper()
	want := w.count() + 10
	waittest.Until(w.s.t, "more acknowledged writes", func() bool { return w.count() >= want })
}

// expectNoFailure stops the writers, and checks that all their requests have succeeded.
func (w *writers) expectNoFailure() {
	w.s.t.Helper()
	w.awaitMore()
	w.stop()
	if n := len(w.failures); n > 0 {
		w.s.t.Errorf("%d requests have failed:\n%s", n, strings.Join(w.failures[:min(n, 10)], "\n"))
	}
}

// expectStored checks that the database has all acknowledged rows of writers that have stopped.
func (w *writers) expectStored() {
	w.s.t.Helper()
	rows := w.s.rows()
	lost := slices.DeleteFunc(slices.Clone(w.acknowledged), func(row string) bool { return slices.Contains(rows, row) })
	if len(lost) > 0 {
		w.s.t.Errorf("acknowledged writes are lost: %v", lost)
	}
	w.s.t.Logf("%d writes were acknowledged, %d of them are lost", len(w.acknowledged), len(lost))
}

// stream is a response that never ends. It needs open connections through the route, both links, and to the database.
type stream struct {
	s      *server
	body   io.Closer
	ticks  atomic.Int64
	broken atomic.Pointer[string]
}

func (s *server) openStream() *stream {
	s.t.Helper()
	response, err := s.call(s.t.Context(), s.client(false), http.MethodGet, "/ticks", "")
	failOn(s.t, err)
	st := &stream{s: s, body: response.Body}
	go func() {
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() && lines.Text() == "tick" {
			st.ticks.Add(1)
		}
		reason := fmt.Sprintf("%s %q, %v", time.Now().Format("15:04:05.000"), lines.Text(), lines.Err())
		st.broken.Store(&reason)
	}()
	return st
}

// expectOpen checks that the stream still flows, and closes it.
func (st *stream) expectOpen() {
	st.s.t.Helper()
	want := st.ticks.Load() + 5
	waittest.Until(st.s.t, "more ticks", func() bool { return st.ticks.Load() >= want || st.broken.Load() != nil })
	if reason := st.broken.Load(); reason != nil {
		st.s.t.Errorf("an open connection was cut: %s", *reason)
	}
	_ = st.body.Close()
}
