package front

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// Access limits which connections the listeners serve. The zero value has no limits.
type Access struct {
	BridgeOnly bool     // see bridge.Guard
	Routes     []string // a listener serves only if its route without host and path is one of them; nil: all serve
	// Bridges has, for some of Routes, the only bridges whose clients it serves. It needs BridgeOnly.
	Bridges map[string][]string
}

var (
	errClosedRoute = errors.New("no instance that uses this address calls the service")
	errOutside     = errors.New("the client is not on a bridge of this machine that may call the service")
)

// refusalLogEvery limits how often refusals are logged.
const refusalLogEvery = time.Minute

// lastLogged is the time at which a refusal was last logged.
type lastLogged struct{ at atomic.Pointer[time.Time] }

// isDue reports whether the caller may log another one now.
func (l *lastLogged) isDue() bool {
	now, last := time.Now(), l.at.Load()
	return (last == nil || now.Sub(*last) > refusalLogEvery) && l.at.CompareAndSwap(last, &now)
}

// admit reports whether the listener may serve a new connection. Otherwise it resets the connection.
func (l *Listener) admit(c *client, rules *Rules) bool {
	err := l.checkAccess(c, rules)
	if err == nil {
		return true
	}
	if l.refusalLogged.isDue() {
		l.server.logger.Warn("refusing a connection", "listener", c.LocalAddr().String(),
			"client", c.RemoteAddr().String(), "reason", err)
	}
	_ = c.SetLinger(0) // if it fails, the connection is closed without a reset
	_ = c.Close()
	return false
}

func (l *Listener) checkAccess(c *client, rules *Rules) error {
	access := &l.server.settings.Load().Access
	var bridges []string
	if access.Routes != nil {
		r := rules.Table.Find(nil, nil)
		if r == nil || !slices.Contains(access.Routes, r.ID) {
			return errClosedRoute
		}
		bridges = access.Bridges[r.ID]
	}
	if !access.BridgeOnly {
		return nil
	}
	local, client := c.LocalAddr().(*net.TCPAddr).AddrPort(), c.RemoteAddr().(*net.TCPAddr).AddrPort()
	admitted, err := l.server.bridges.Admits(local.Addr(), client.Addr(), bridges)
	if err == nil && !admitted {
		return errOutside
	}
	return err
}

// IsBridgeOnly reports whether the listeners serve only clients on the bridges of this machine.
func (s *Server) IsBridgeOnly() bool { return s.settings.Load().Access.BridgeOnly }

// AdmitsAll reports whether the listeners serve every client, and expect nothing from it but its own data.
func (s *Server) AdmitsAll() bool {
	settings := s.settings.Load()

	// The default limit protects the proxy itself. Another one may protect the programs behind it.
	if settings.MaxConnections != DefaultSettings().MaxConnections {
		return false
	}
	return !settings.Access.BridgeOnly && settings.Access.Routes == nil && len(settings.ProxyProtocolFrom) == 0
}
