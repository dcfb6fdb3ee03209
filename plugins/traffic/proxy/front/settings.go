package front

import (
	"net/netip"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/names"
)

// Settings hold for the whole proxy.
type Settings struct {
	MaxConnections    int // of clients, over all listeners
	TrustedProxies    []netip.Prefix
	ProxyProtocolFrom []netip.Prefix // these peers send a PROXY header
	ReadHeaderTimeout time.Duration  // for a request's head, and for a TLS handshake
	IdleTimeout       time.Duration  // of a keep-alive connection
	// how long a request waits after all endpoints have refused a connection; 0: not at all
	ConnectPatience time.Duration
	Access          Access
	Departure       Departure
	CheckGrace      time.Duration // how long checks fail before the listeners close
	AccessLog       string        // the path of its file; empty: none
	Names           []names.Set   // for DNS
}

// DefaultSettings are in force until Configure.
func DefaultSettings() Settings {
	return Settings{
		MaxConnections: 20000, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 75 * time.Second,
		ConnectPatience: time.Second,
	}
}

// Limits that no setting changes.
const (
	maxHead      = 64 << 10         // of a request's or response's head
	headBuffer   = 4 << 10          // what an idle connection keeps
	stallTimeout = 60 * time.Second // of a client that neither sends its body nor reads the answer
	lingerTime   = 5 * time.Minute  // for discarding the rest of an answered request, before the connection is reset
	lingerPause  = 5 * time.Second  // the longest pause of the client in that time
)

func (s *Settings) trusts(ip netip.Addr) bool {
	for _, p := range s.TrustedProxies {
		if p.Contains(ip) {
			return true
		}
	}
	return false
}
