// Package listener serves the API of a node at its Unix socket and over TCP. Over TCP it limits connections and times.
package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server/listener/bounds"
)

const (
	// socketMode lets the owner and the group of the socket connect. Every user who can connect is an administrator.
	socketMode = 0o660
	// socketFolderMode lets the socket's group reach it. Only the daemon's user can replace it.
	socketFolderMode = 0o755
	// maxSocketPath is the length in bytes that fits into the address of a Unix socket on every system.
	maxSocketPath = 103
	// stopTimeout is the time for running requests to end after Stop was called.
	stopTimeout = 2 * time.Second
	// maxConns is the maximum number of connections to the API over TCP. The limit is lower if the process may open few
	// files, see connLimit.
	maxConns = 4096
	// headerTimeout is for a TLS handshake, and for the headers of a request.
	headerTimeout = 10 * time.Second
	// idleTimeout is the time for which a connection without a request is kept. It is closed earlier if there are too
	// many.
	idleTimeout = 2 * time.Minute
	maxHeaders  = 64 << 10 // bytes
	maxStreams  = 128      // at the same time in one connection of HTTP/2
)

// Server serves handlers until Stop is called. Its fields must be set before it is used.
type Server struct {
	Context context.Context // ends the streams when it ends
	Failed  func(error)     // is called when a listener fails
	Logger  hclog.Logger
	// SocketGroup is the name or number of the group that may use the Unix socket; empty: that of the process.
	SocketGroup string

	servers []*http.Server
	tcp     *http.Server
	further map[netip.AddrPort]net.Listener // of tcp, see AlsoAt
}

// Unix serves a handler at a Unix socket.
func (s *Server) Unix(ctx context.Context, path string, handler http.Handler) error {
	listener, err := listenUnix(ctx, path)
	if err != nil {
		return err
	}
	s.shareSocket(path)
	s.serve(listener, &http.Server{
		Handler: handler, ConnContext: identity.ConnContext, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
		ErrorLog: s.Logger.Named("http").StandardLogger(nil),
	})
	return nil
}

// TCP serves a handler at a TCP address, and returns the address with the port that the system has chosen. Without TLS
// it answers requests for a loopback address only. If open is set, no token is needed there: every user of the machine
// is an administrator.
func (s *Server) TCP(
	ctx context.Context, address string, handler http.Handler, secure *tls.Config, open bool,
) (net.Addr, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("API address: %w", err)
	}
	server := &http.Server{
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaders, TLSConfig: secure,
		ConnState: bounds.LimitConnections(connLimit()).ConnState,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, SendPingTimeout: idleTimeout, WriteByteTimeout: headerTimeout,
		},
		ErrorLog: log.New(bounds.LimitLog(s.Logger.Named("http").
			StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})), "", 0),
	}
	if secure != nil {
		// Without this, any web page could send requests with the client certificate of its visitor.
		handler = http.NewCrossOriginProtection().Handler(handler)
	} else {
		handler = requireLoopbackHost(handler)
		if open {
			server.ConnContext = asAdministrator
		}
	}
	server.Handler = bounds.LimitTimes(handler, isRestore)
	s.tcp, s.further = server, map[netip.AddrPort]net.Listener{}
	s.serve(listener, server)
	return listener.Addr(), nil
}

// serve answers requests of a listener until Stop is called.
func (s *Server) serve(l net.Listener, server *http.Server) {
	server.BaseContext = func(net.Listener) context.Context { return s.Context }
	s.servers = append(s.servers, server)
	serve := func() error { return server.Serve(l) }
	if server.TLSConfig != nil {
		serve = func() error { return server.ServeTLS(l, "", "") }
	}
	go func() {
		if err := serve(); !errors.Is(err, http.ErrServerClosed) {
			s.Failed(fmt.Errorf("API on %s: %w", l.Addr(), err))
		}
	}()
}

// Finish accepts no more requests, and returns when the current ones have ended, or when ctx ends.
func (s *Server) Finish(ctx context.Context) {
	var group sync.WaitGroup
	for _, server := range s.servers {
		group.Go(func() { _ = server.Shutdown(ctx) }) // Stop ends the requests that are left
	}
	group.Wait()
}

// Stop closes all listeners. It waits a moment for the current requests and then ends them.
func (s *Server) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var errs []error
	for _, server := range s.servers {
		if server.Shutdown(ctx) != nil {
			errs = append(errs, server.Close()) // clients that still wait get an error
		}
	}
	return errors.Join(errs...)
}

// isRestore reports whether a request uploads a snapshot, whose size has no limit.
func isRestore(r *http.Request) bool { return r.URL.Path == "/v1/restore" }

// asAdministrator makes every client of a connection an administrator without a name.
func asAdministrator(ctx context.Context, _ net.Conn) context.Context {
	return identity.WithCaller(ctx, identity.Caller{Principal: identity.Anonymous, Role: core.AccessAdmin})
}

// connLimit returns how many connections the API accepts: at most a quarter of the files that the process may open.
func connLimit() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil || limit.Cur/4 >= maxConns {
		return maxConns
	}
	return max(16, int(limit.Cur/4))
}

// requireLoopbackHost refuses requests of web pages to an API that needs no authentication. A browser on this machine
// sends the requests of any page to a loopback address, and to host names that resolve to one.
func requireLoopbackHost(next http.Handler) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if ip := net.ParseIP(strings.Trim(host, "[]")); host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			http.Error(w, "this API answers under a loopback address only, not as "+
				strconv.Quote(r.Host), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// listenUnix listens on a Unix socket. It replaces a socket on which no process listens any more.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf(
			"the socket's path %s has %d bytes, at most %d work; choose a shorter one with -socket, or a shorter data directory",
			path, len(path), maxSocketPath)
	}
	// /run is empty after each boot, and only systemd makes the folder of the packaged settings.
	if err := os.MkdirAll(filepath.Dir(path), socketFolderMode); err != nil {
		return nil, fmt.Errorf("the folder of the socket %s: %w; choose another path with -socket", path, err)
	}
	if info, err := os.Lstat(path); err == nil {
		if info.Mode()&os.ModeSocket == 0 {
			return nil, fmt.Errorf("%s exists and is not a socket; remove it, or choose another path with -socket", path)
		}
		if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "unix", path); err == nil {
			return nil, errors.Join(fmt.Errorf("%s is in use by another process", path), conn.Close())
		}
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, socketMode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
