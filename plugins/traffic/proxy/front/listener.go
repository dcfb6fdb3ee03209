package front

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// Rules determine how a listener serves its clients.
type Rules struct {
	TCP    bool // plain connections instead of HTTP
	TLS    bool // terminates TLS
	Table  *routing.Table[*route.Route]
	Guards *routing.Guards
	Certs  *Certificates // with TLS
}

// Listener accepts clients at one address.
type Listener struct {
	server *Server
	ln     *net.TCPListener
	http   *tls.Config // one for all connections, so that sessions can be resumed
	tcp    *tls.Config
	rules  atomic.Pointer[Rules]
	closed bool // guarded by Server.mu
	done   chan struct{}

	refusalLogged lastLogged

	h2once  sync.Once
	h2queue *handoff
	h2      *http.Server
}

// Listen makes a listener for a listening socket. It accepts connections after Start.
func (s *Server) Listen(ln *net.TCPListener, rules Rules) *Listener {
	l := &Listener{server: s, ln: ln, done: make(chan struct{})}
	challenge := &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{challengeProtocol},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return l.rules.Load().Certs.answerChallenge(hello)
		},
	}
	l.tcp = &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return l.rules.Load().Certs.Choose(hello)
		},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, challengeProtocol) {
				return challenge, nil
			}
			return nil, nil // the usual one
		},
	}
	l.http = l.tcp.Clone()
	l.http.NextProtos = []string{"h2", "http/1.1"}
	l.Set(rules)
	s.mu.Lock()
	s.listeners[l] = struct{}{}
	s.mu.Unlock()
	return l
}

// Start begins to accept clients.
func (l *Listener) Start() { go l.accept() }

// Set changes the rules, for new requests and new connections.
func (l *Listener) Set(rules Rules) { l.rules.Store(&rules) }

// find returns the route of a request, or nil and the answer to it.
func (l *Listener) find(r *http1.Request) (*route.Route, *answer) {
	rules := l.rules.Load()
	if rules.Guards.Refuses(r.Host, r.Path) {
		return nil, ambiguous
	}
	return rules.Table.Find(r.Host, r.Path), noRoute
}

// isRerouted reports whether a request has another route or other filters than it had by earlier rules. A request that
// was held must not reach a new revision with the guards of the old one.
func (l *Listener) isRerouted(req *http1.Request, earlier *Rules, r *route.Route, options *route.Options) bool {
	if r.Options().Filter != options.Filter {
		return true
	}
	if l.rules.Load() == earlier {
		return false
	}
	next, _ := l.find(req)
	return next != r
}

// Socket returns the listening socket, to be handed to another process.
func (l *Listener) Socket() *net.TCPListener { return l.ln }

// Close stops accepting. Open connections continue, and each ends with its next answer.
func (l *Listener) Close() {
	s := l.server
	s.mu.Lock()
	first := !l.closed
	l.closed = true
	delete(s.listeners, l)
	s.cond.Broadcast()
	s.mu.Unlock()
	if !first {
		return
	}
	_ = l.ln.Close()
	close(l.done)
	l.closeH2()
}

// ending reports whether answers must close their connections.
func (l *Listener) ending() bool {
	if l.server.retiring.Load() || l.server.settings.Load().Departure.Leaving {
		return true
	}
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

func (l *Listener) accept() {
	var pause time.Duration
	for l.server.awaitRoom(l) {
		nc, err := l.ln.AcceptTCP()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// Usually no file descriptor is free; retry, because connections may close.
			pause = min(max(5*time.Millisecond, 2*pause), time.Second)
			l.server.logger.Warn("cannot accept a connection", "listener", l.ln.Addr().String(), "error", err)
			select {
			case <-time.After(pause):
			case <-l.done:
			}
			continue
		}
		pause = 0
		go l.serve(l.server.addClient(nc))
	}
}

// serve serves one client until its connection ends.
func (l *Listener) serve(c *client) {
	var conn net.Conn = c
	rules := l.rules.Load()
	if !l.admit(c, rules) || !l.server.readProxyHeader(c) {
		return
	}
	if rules.TLS {
		secure, ok := l.handshake(c, rules)
		if !ok {
			_ = c.Close()
			return
		}
		switch secure.ConnectionState().NegotiatedProtocol {
		case "h2":
			l.serveH2(secure)
			return
		case challengeProtocol: // the handshake was the answer
			_ = secure.Close()
			return
		}
		conn = secure
	}
	if rules.TCP {
		l.serveTCP(c, conn, rules.Table.Find(nil, nil))
		return
	}
	newConn(l, c, conn).serve()
}

func (l *Listener) handshake(c *client, rules *Rules) (*tls.Conn, bool) {
	config := l.http
	if rules.TCP {
		config = l.tcp
	}
	secure := tls.Server(c, config)
	ctx, cancel := context.WithTimeout(context.Background(), l.server.settings.Load().ReadHeaderTimeout)
	defer cancel()
	if err := secure.HandshakeContext(ctx); err != nil {
		l.server.logger.Debug("TLS handshake failed", "client", c.RemoteAddr().String(), "error", err)
		return nil, false
	}
	return secure, true
}
