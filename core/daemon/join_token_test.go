package daemon_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// The answer to a repeated request never has a join token that the cluster does not know.
func TestRepeatedRequestForAJoinToken(t *testing.T) {
	t.Parallel()
	m := found(t, 1, 0)[0]
	chosen := client.Write{RequestID: "chosen-by-the-caller"}
	if _, err := m.api().CreateJoinToken(t.Context(), chosen, core.JoinTokenRequest{}); err != nil {
		t.Fatal(err)
	}
	if again, err := m.api().CreateJoinToken(t.Context(), chosen, core.JoinTokenRequest{}); !core.IsConflict(err) {
		t.Errorf("the same request id got the token %q: %v", again.Token.ID, err)
	}

	made, err := losingFirstAnswer(t, m).CreateJoinToken(t.Context(), client.Write{}, core.JoinTokenRequest{})
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := m.api().JoinTokens(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(tokens, func(known core.JoinToken) bool { return known.ID == made.Token.ID }) {
		t.Errorf("after a lost answer, the client has the token %q, and the cluster %+v", made.Token.ID, tokens)
	}
}

// losingFirstAnswer returns a client whose first write reaches a node, but whose connection then breaks.
func losingFirstAnswer(t *testing.T, m *member) *client.Client {
	t.Helper()
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(m.path, "instar.sock"))
			},
		},
	}
	var isLost atomic.Bool
	server := &httptest.Server{Config: &http.Server{ //nolint:gosec // only this test connects
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && !isLost.Swap(true) {
				proxy.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			proxy.ServeHTTP(w, r)
		}),
	}}

	socket := filepath.Join(m.path, "losing.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)

	c, err := client.New("unix://" + socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
