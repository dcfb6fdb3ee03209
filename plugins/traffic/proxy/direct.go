package proxy

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/bypass"
	"github.com/instarhq/instar/sdk"
)

// updateWays follows each change of routes, holds, listeners and settings. d.mu must be held.
func (d *Driver) updateWays() {
	d.ways.Update(d.wantedWays())
	if d.ways.IsEmpty() || d.closed || d.looksAtWays {
		return
	}

	d.looksAtWays = true
	time.AfterFunc(bypass.LookEvery, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.looksAtWays = false
		d.updateWays()
	})
}

// wantedWays returns the ways to the direct endpoints of this machine, and whether each gets new connections.
func (d *Driver) wantedWays() map[bypass.Way]bool {
	if d.checkUsable() != nil {
		return nil
	}

	wanted := map[bypass.Way]bool{}
	for id, spec := range d.state.Routes {
		for _, p := range spec.Pools {
			if !p.Direct || spec.Protocol != sdk.ProtocolTCP || d.routes[id] == nil {
				continue
			}

			from := d.addressForIPv4(spec.Listen)
			for _, e := range p.Endpoints {
				if from.IsValid() && slices.Contains(p.Preferred, e.ID) {
					way := bypass.Way{Route: d.routes[id], From: from, To: e}
					wanted[way] = getsAll(&spec, &p) && d.onlyCopies(&spec)
				}
			}
		}
	}
	return wanted
}

// addressForIPv4 returns the address of a listener; zero if it is closed, or has no clients with IPv4.
func (d *Driver) addressForIPv4(listen string) netip.AddrPort {
	p := d.listeners[listen]
	if p == nil || p.listener == nil {
		return netip.AddrPort{}
	}

	at := p.listener.Socket().Addr().(*net.TCPAddr).AddrPort()
	if ip := at.Addr().Unmap(); ip.Is4() || ip.IsUnspecified() {
		return netip.AddrPortFrom(ip, at.Port())
	}
	return netip.AddrPort{}
}

// getsAll reports whether one preferred endpoint of a pool gets all new connections of a route.
func getsAll(spec *sdk.Route, p *sdk.Pool) bool {
	sharesRoute := func(other sdk.Pool) bool { return other.Revision != p.Revision && other.Weight > 0 }
	return p.Weight > 0 && len(p.Preferred) == 1 && !slices.ContainsFunc(spec.Pools, sharesRoute)
}

// onlyCopies reports whether the proxy would do nothing for a new connection but to copy its data.
func (d *Driver) onlyCopies(spec *sdk.Route) bool {
	if _, left := d.routes[spec.ID].Held(); left > 0 {
		return false
	}
	return spec.TLS == nil && spec.Filters == nil && d.server.AdmitsAll()
}

// awaitWays waits until the connections that have bypassed a replaced process are drained.
func (d *Driver) awaitWays() {
	for ; ; <-time.After(bypass.LookEvery) {
		d.mu.Lock()
		isDone := d.ways.IsEmpty() || d.closed
		d.mu.Unlock()
		if isDone {
			return
		}
	}
}
