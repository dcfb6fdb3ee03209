package client_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// daemon listens on a socket and answers writes with done, or breaks the connection if that is nil.
func daemon(t *testing.T, path string, done func() string) (ids func() []string, end func()) {
	t.Helper()
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var seen []string
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		seen = append(seen, r.Header.Get("Request-Id"))
		mu.Unlock()
		answer := done()
		if answer == "" {
			panic(http.ErrAbortHandler)
		}
		_, _ = w.Write([]byte(answer))
	})}
	go func() { _ = server.Serve(listener) }()
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return seen
	}, func() { _ = server.Close() }
}

// TestWriteThatBrokeOffIsAskedForAgain: an interrupted write is repeated with the same request id, also after a short
// outage of the daemon. The caller gets the result.
func TestWriteThatBrokeOffIsAskedForAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	broken := make(chan struct{})
	before, end := daemon(t, path, func() string { close(broken); return "" })
	c, err := client.New("unix://" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	answered := make(chan error, 1)
	var applied core.Applied
	go func() {
		var err error
		applied, err = c.Rollback(t.Context(), client.Write{}, "shop", 0)
		answered <- err
	}()
	<-broken
	end()
	after, end := daemon(t, path, func() string { return `{"revision": 2}` })
	defer end()
	if err := <-answered; err != nil || applied.Revision != 2 {
		t.Fatalf("%+v, %v", applied, err)
	}
	if first, second := before(), after(); len(first) != 1 || len(second) != 1 || first[0] == "" || first[0] != second[0] {
		t.Errorf("request ids %q and %q", first, second)
	}
}

func TestNothingIsSentWithoutADaemon(t *testing.T) {
	c, err := client.New("unix://" + filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := c.Rollback(ctx, client.Write{}, "shop", 0); !errors.Is(err, client.ErrUnreachable) ||
		strings.Contains(err.Error(), "may have been done") {
		t.Errorf("%v", err)
	}
}

// TestCountThatIsNotDeclaredIsKept: of the service if there is one, and it is not being deleted.
func TestCountThatIsNotDeclaredIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	var sent string
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/scalings" {
			_, _ = w.Write([]byte(`{"items": [{"service": "e"}]}`))
			return
		}
		if r.Method == http.MethodGet {
			_, _ = w.Write([]byte(`{"items": [{"service": {"name": "a", "count": 3}}, {"service": {"name": "b", ` +
				`"count": 3}}, {"service": {"name": "c", "count": 3, "deleting": true}}]}`))
			return
		}
		body := new(strings.Builder)
		_ = r.Write(body)
		sent = body.String()
		_, _ = w.Write([]byte(`{}`))
	})}
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close() }()
	c, err := client.New("unix://" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	set := core.Set{Services: []core.Declared{
		{Name: "a", Count: 1, KeepCount: true},
		{Name: "b", Count: 1},
		{Name: "c", Count: 1, KeepCount: true},
		{Name: "d", Count: 1, KeepCount: true},
		{Name: "e", Count: 1, KeepCount: true, NoScale: true},
		{Name: "f", Count: 1, NoScale: true},
	}}
	if _, err := c.Plan(t.Context(), set); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"name":"a","count":3,`, `"name":"b","count":1,`, `"name":"c","count":1,`, `"name":"d","count":1,`,
	} {
		if !strings.Contains(sent, want) {
			t.Errorf("no %s in %s", want, sent)
		}
	}
	// What daemons of earlier versions do not know is sent only where there is automatic scaling to end.
	if strings.Count(sent, "keep_count") != 1 || strings.Count(sent, "no_scale") != 1 {
		t.Errorf("sent %s", sent)
	}
	if set.Services[0].Count != 1 {
		t.Error("the caller's set has changed")
	}
}
