package agent

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// challenges is the state of the server that responds to HTTP-01 challenges of certificate authorities. Data planes
// send these requests to it as to an instance.
type challenges struct {
	mu      sync.Mutex
	address string // listen address; empty: not started

	refresh   sync.Mutex
	refreshed time.Time // the view was current at this time; guarded by refresh
}

const (
	challengeTimeout = 10 * time.Second
	// challengeEndpoint is the endpoint's name in data planes.
	challengeEndpoint = "instard"
)

// challengeRoute adds the only endpoint of a challenge route: the agent itself.
func (c *carrier) challengeRoute(route *core.Route) reached {
	address, err := c.agent.startChallengeServer(c.parent)
	if err != nil {
		return reached{
			Route: route,
			cut:   sdk.Unavailable(0, "the server for the challenges of certificate authorities cannot start: %w", err),
		}
	}
	copied := *route
	copied.Pools = []core.Pool{
		{Revision: 1, Weight: 1, Endpoints: []core.Endpoint{{Instance: challengeEndpoint, Address: address}}},
	}
	return reached{Route: &copied}
}

// startChallengeServer starts the server if necessary, and returns its address.
func (a *Agent) startChallengeServer(ctx context.Context) (string, error) {
	c := &a.challenges
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.address != "" {
		return c.address, nil
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := &http.Server{
		Handler: http.HandlerFunc(a.serveChallenge), ReadTimeout: challengeTimeout, WriteTimeout: 2 * challengeTimeout,
		IdleTimeout: time.Minute,
	}
	a.group.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			a.log.Error("the server for the challenges of certificate authorities has failed", "error", err)
		}
	})
	a.group.Go(func() {
		<-ctx.Done()
		_ = server.Close() // authorities repeat their requests
	})
	c.address = listener.Addr().String()
	return c.address, nil
}

// serveChallenge handles one request of a certificate authority.
func (a *Agent) serveChallenge(w http.ResponseWriter, r *http.Request) {
	token, asks := strings.CutPrefix(r.URL.Path, core.ChallengePath+"/")
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	text := ""
	if asks && token != "" {
		text = a.findResponse(r.Context(), strings.ToLower(strings.TrimSuffix(host, ".")), token)
	}
	if text == "" {
		http.Error(w, "no certificate is being ordered with this token", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = io.WriteString(w, text) // authorities repeat their requests
}

// findResponse returns the response for a token; empty: unknown. The request may arrive before this node's view has the
// token.
func (a *Agent) findResponse(ctx context.Context, host, token string) string {
	find := func() string {
		c, _ := state.Certificates.Get(a.view(), host)
		return c.Challenges[token]
	}
	if text := find(); text != "" {
		return text
	}
	received := time.Now()
	c := &a.challenges
	c.refresh.Lock() // concurrent requests share one update of the view
	defer c.refresh.Unlock()
	if !c.refreshed.After(received) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(ctx, challengeTimeout)
		defer cancel()
		if err := a.cfg.Current(ctx); err != nil {
			return find()
		}
		c.refreshed = began
	}
	return find()
}
