package proxy

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// listenState is the listener at an address, or the reason why there is none.
type listenState struct {
	listener *front.Listener // nil: it is not open
	err      error           // why not; nil: the node has left
}

// listen opens a listening socket. The error has a code and names the address.
func (d *Driver) listen(address string) (*net.TCPListener, error) {
	var config net.ListenConfig
	if d.server.IsBridgeOnly() {
		config.Control = allowMissingAddress
	}
	config.SetMultipathTCP(false) // its sockets take no filters, which Listener.Finish needs
	ln, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, listenError(address, err)
	}
	return ln.(*net.TCPListener), nil
}

// allowMissingAddress lets a socket listen at the address of a bridge that does not exist yet. Podman creates its
// bridge for the first container, and removes it with the last one.
func allowMissingAddress(_, _ string, socket syscall.RawConn) error {
	var failed error
	err := socket.Control(func(fd uintptr) {
		failed = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1)
	})
	return errors.Join(err, failed)
}

// listenError explains why a socket could not be opened.
func listenError(address string, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return sdk.Unavailable(0, "cannot listen at %s: the address is in use by another program or listener", address)
	case errors.Is(err, syscall.EACCES):
		return sdk.InvalidConfig("listen",
			"cannot listen at %s: permission denied; ports under 1024 need CAP_NET_BIND_SERVICE", address)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return sdk.Unavailable(0, "cannot listen at %s: this machine does not have the address", address)
	}
	return sdk.Unavailable(0, "cannot listen at %s: %w", address, err)
}

// listenerRules makes the rules of one listener from its routes, which are sorted by id, and checks that they can share
// it. objects has the data plane of each route.
func (d *Driver) listenerRules(here []sdk.Route, objects map[string]*route.Route) (front.Rules, error) {
	matches := make(map[*route.Route]routing.Match)
	certs, challenges := make(map[string]*front.Certificate), make(map[string]*front.Certificate)
	err := routing.CheckShared(here...) // before a file is read
	if err != nil || len(here) == 0 {
		return front.Rules{Certs: front.NewCertificates(nil, nil, d.logger)}, err
	}
	rules := front.Rules{TCP: here[0].Protocol == sdk.ProtocolTCP, TLS: here[0].TLS != nil}
	for _, r := range here {
		if err := validate(r); err != nil {
			return rules, err
		}
		match := routing.MatchOf(r)
		matches[objects[r.ID]] = match
		if r.TLS != nil {
			cert, err := d.certificate(*r.TLS)
			if err != nil {
				return rules, err
			}
			// If several routes have the same host and different paths, the certificate of the one without a path is
			// used.
			if cert.IsChallenge() {
				challenges[match.Host] = cert
			} else if certs[match.Host] == nil || match.Path == "" {
				certs[match.Host] = cert
			}
		}
	}
	rules.Table, rules.Guards = routing.NewTable(matches), routing.NewGuards(here)
	rules.Certs = front.NewCertificates(certs, challenges, d.logger)
	return rules, nil
}

// byListener are the routes at each address, sorted by id.
func byListener(routes map[string]sdk.Route) map[string][]sdk.Route {
	by := make(map[string][]sdk.Route)
	for _, id := range slices.Sorted(maps.Keys(routes)) {
		by[routes[id].Listen] = append(by[routes[id].Listen], routes[id])
	}
	return by
}

// certificate returns the key pair in these files, loaded once for all routes that use it.
func (d *Driver) certificate(files sdk.TLS) (*front.Certificate, error) {
	if c, ok := d.certs[files]; ok {
		return c, nil
	}
	c, err := front.LoadCertificate(files.CertificateFile, files.KeyFile)
	if err != nil {
		return nil, sdk.InvalidConfig("tls", "%w", err)
	}
	d.certs[files] = c
	return c, nil
}

// pruneUnused drops certificates that no route uses, and removed routes that have drained.
func (d *Driver) pruneUnused() {
	used := make(map[sdk.TLS]bool)
	for _, r := range d.state.Routes {
		if r.TLS != nil {
			used[*r.TLS] = true
		}
	}
	maps.DeleteFunc(d.certs, func(files sdk.TLS, _ *front.Certificate) bool { return !used[files] })
	for id, routes := range d.removed {
		kept := routes[:0]
		for _, r := range routes {
			if !r.IsDrained() {
				kept = append(kept, r)
			}
		}
		d.removed[id] = kept
		if len(kept) == 0 {
			delete(d.removed, id)
		}
	}
}

// openListener starts a listener on a socket, with the given rules.
func (d *Driver) openListener(address string, ln *net.TCPListener, rules front.Rules) {
	l := d.server.Listen(ln, rules)
	d.listeners[address] = &listenState{listener: l}
	l.Start()
}

// retryOpen is the pause between attempts to open listeners that failed after a restart.
const retryOpen = time.Second

// retryListeners retries the listeners that could not be opened, until all are open.
func (d *Driver) retryListeners() {
	for {
		<-time.After(retryOpen)
		d.mu.Lock()
		if d.superseded || d.closed || d.departure.over || d.openMissingListeners() {
			d.retrying = false
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
	}
}

// openMissingListeners opens the listeners that are not open, and reports whether all are open now.
func (d *Driver) openMissingListeners() bool {
	all := true
	for address, p := range d.listeners {
		if p.listener == nil {
			d.reopenListener(address)
			d.updateWays()
			all = all && d.listeners[address].listener != nil
		}
	}
	return all
}

// reopenListener opens the listener at an address for the current routes.
func (d *Driver) reopenListener(address string) {
	rules, err := d.listenerRules(byListener(d.state.Routes)[address], d.routes)
	var ln *net.TCPListener
	if err == nil {
		ln, err = d.listen(address)
	}
	if err == nil {
		d.openListener(address, ln, rules)
	} else {
		d.listeners[address] = &listenState{err: err}
		if !d.retrying {
			d.retrying = true
			go d.retryListeners()
		}
	}
	d.probes.Changed()
}

// openSocket opens a socket for the address of a route. It returns nil if this process has a listener there, or if the
// node has left.
func (d *Driver) openSocket(id, address string) (*net.TCPListener, error) {
	if p := d.listeners[address]; d.departure.over || p != nil && p.listener != nil {
		return nil, nil
	}
	if old := d.predecessorListener(id, address); old != nil {
		return listenBeside(old.Socket(), address)
	}
	return d.listen(address)
}
