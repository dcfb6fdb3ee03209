package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/e2e/lib/need"
)

// fakeNode has the certificate of a node.
type fakeNode struct {
	*http.Server
	url               string
	hangs, isIsolated atomic.Bool

	mu         sync.Mutex
	authorized []string // the Request-Id of each request with a token
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newAuthority(t *testing.T) *ca.CA {
	t.Helper()
	authority, err := ca.New("test", "0000000000000000", time.Now())
	succeed(t, err)
	return authority
}

type answer func(*fakeNode, http.ResponseWriter, *http.Request)

func answerWell(_ *fakeNode, w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `{"revision": 2}`)
}

func startNode(t *testing.T, authority *ca.CA, name string, respond answer) *fakeNode {
	t.Helper()
	keys, err := credentials.Open(t.TempDir())
	succeed(t, err)
	request, err := keys.Request(name, nil)
	succeed(t, err)
	issued, err := authority.SignNode(request, name, time.Now())
	succeed(t, err)
	succeed(t, keys.Install(issued.PEM, []string{authority.PEM()}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	succeed(t, err)

	n := &fakeNode{url: "https://" + listener.Addr().String()}
	n.Server = &http.Server{TLSConfig: keys.API("h2", "http/1.1"), ErrorLog: log.New(io.Discard, "", 0)}
	n.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			n.mu.Lock()
			n.authorized = append(n.authorized, r.Header.Get("Request-Id"))
			n.mu.Unlock()
		}
		switch {
		case n.hangs.Load():
			<-r.Context().Done()
		case r.URL.Path != "/readyz":
			respond(n, w, r)
		case n.isIsolated.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	go func() { _ = n.ServeTLS(listener, "", "") }()
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func (n *fakeNode) requests() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.authorized)
}

func openWith(t *testing.T, authority *ca.CA, address string, members *client.Members) *client.Client {
	t.Helper()
	c, err := client.Open(client.Options{Address: address, CA: authority.PEM(), Token: "secret", Members: members})
	succeed(t, err)
	t.Cleanup(c.Close)
	return c
}

// failingPair returns two nodes and their client. The node that gets the first request fails, whichever it is.
func failingPair(t *testing.T, fail, then answer) (c *client.Client, a, b *fakeNode) {
	t.Helper()
	var hasFailed atomic.Bool
	respond := func(n *fakeNode, w http.ResponseWriter, r *http.Request) {
		if hasFailed.Swap(true) {
			then(n, w, r)
			return
		}
		fail(n, w, r)
		<-r.Context().Done()
	}
	authority := newAuthority(t)
	a, b = startNode(t, authority, "n1", respond), startNode(t, authority, "n2", respond)
	return openWith(t, authority, a.url+", "+b.url, nil), a, b
}

func TestWriteGoesOnWithItsID(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]answer{
		"dies":        func(n *fakeNode, _ http.ResponseWriter, _ *http.Request) { _ = n.Close() },
		"is isolated": func(n *fakeNode, _ http.ResponseWriter, _ *http.Request) { n.isIsolated.Store(true) },
		"hangs in its answer": func(n *fakeNode, w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"revi`)
			w.(http.Flusher).Flush()
			n.hangs.Store(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, a, b := failingPair(t, fail, answerWell)
			applied, err := c.Rollback(t.Context(), client.Write{}, "shop", 0)
			succeed(t, err)
			if applied.Revision != 2 || len(a.requests()) != 1 || !slices.Equal(a.requests(), b.requests()) {
				t.Errorf("%+v after the requests %q and %q", applied, a.requests(), b.requests())
			}
		})
	}
}

func TestTokenGoesOnlyToVoters(t *testing.T) {
	t.Parallel()
	authority := newAuthority(t)
	removed, worker := startNode(t, authority, "n1", answerWell), startNode(t, authority, "w1", answerWell)
	foreign, voter := startNode(t, newAuthority(t), "n2", answerWell), startNode(t, authority, "n2", answerWell)
	voter.isIsolated.Store(true) // the others would be preferred

	c := openWith(t, authority, removed.url, &client.Members{
		VotersOnly: true, Voters: []client.Voter{{Node: "n2", Addresses: []string{worker.url, foreign.url, voter.url}}},
	})
	_, err := c.Health(t.Context())
	succeed(t, err)
	if got := slices.Concat(removed.requests(), worker.requests(), foreign.requests()); len(got) > 0 {
		t.Errorf("others have got the token %d times", len(got))
	}
}

func TestRequestsForOneNodeStayThere(t *testing.T) {
	t.Parallel()
	authority := newAuthority(t)
	other := startNode(t, authority, "n2", answerWell)
	c := openWith(t, authority, "https://"+need.ClosedPort(t)+","+other.url, nil)

	_, leaveErr := c.ClusterLeave(t.Context(), client.Write{}, false)
	_, pruneErr := c.PruneSnapshots(t.Context(), client.Write{}, "/srv/snapshots", 1, 0)
	if !errors.Is(leaveErr, client.ErrUnreachable) || pruneErr == nil || len(other.requests()) > 0 {
		t.Errorf("%v; %v; the other node has got %q", leaveErr, pruneErr, other.requests())
	}

	_, err := c.Snapshots(t.Context(), "s3://bucket", false)
	succeed(t, err)
	page := httptest.NewRecorder()
	c.Proxy().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/v1/status", http.NoBody))
	if page.Code != http.StatusOK {
		t.Errorf("the console gets %d: %s", page.Code, page.Body)
	}
}

func TestFollowedOutputHasEachLineOnce(t *testing.T) {
	t.Parallel()
	texts := []string{"before the tail", "a", "same", "same", "same", "b"}
	send := func(w http.ResponseWriter, from, to int, drift time.Duration) {
		for i := from; i < to; i++ {
			_ = json.NewEncoder(w).Encode(core.LogLine{Time: time.Unix(int64(i), 0).Add(drift), Text: texts[i]})
		}
		w.(http.Flusher).Flush()
	}
	c, _, _ := failingPair(t,
		func(n *fakeNode, w http.ResponseWriter, _ *http.Request) {
			send(w, 1, 4, 0)
			n.hangs.Store(true)
		},
		func(_ *fakeNode, w http.ResponseWriter, _ *http.Request) { send(w, 0, len(texts), time.Second/2) })

	var got []string
	for line, err := range c.Logs(t.Context(), "i", true, 3) {
		succeed(t, err)
		got = append(got, line.Text)
	}
	if !slices.Equal(got, texts[1:]) {
		t.Errorf("got %q", got)
	}
}
