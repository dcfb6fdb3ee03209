package mesh

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A member may advertise a host name. The mesh remembers its last IP, so that the cluster outlasts its DNS servers. An
// old IP is harmless, because the certificate of the peer is verified.

const (
	// lookupPatience is how long a dial waits for DNS before it uses the last IP.
	lookupPatience = 200 * time.Millisecond
	// lookupLimit is the time after which a lookup has failed.
	lookupLimit = 5 * time.Second
)

// Host is what the mesh knows about the host name of a member.
type Host struct {
	IP         netip.Addr // the last one that has worked, or else the first of the last answer; zero: none
	HasSeveral bool       // the last answer had other IPs, too
	Failure    error      // of the last lookup
}

// hostCache has the results of lookups.
type hostCache struct {
	mu      sync.Mutex
	hosts   map[string]Host
	running map[string]chan struct{} // closed at the end of the lookup
}

func newHostCache(ips map[string]netip.Addr) *hostCache {
	c := &hostCache{hosts: map[string]Host{}, running: map[string]chan struct{}{}}
	for name, ip := range ips {
		c.hosts[name] = Host{IP: ip}
	}
	return c
}

func (c *hostCache) get(name string) Host {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hosts[name]
}

// refresh starts a lookup unless one runs. The result is closed at its end.
func (c *hostCache) refresh(ctx context.Context, resolver *net.Resolver, name string) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if done, isRunning := c.running[name]; isRunning {
		return done
	}

	done := make(chan struct{})
	c.running[name] = done
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(ctx, lookupLimit)
		defer cancel()
		ips, err := resolver.LookupNetIP(ctx, "ip", name)
		c.store(name, ips, err)
	}()
	return done
}

func (c *hostCache) store(name string, ips []netip.Addr, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, name)
	host := c.hosts[name]
	host.Failure = failure

	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	if len(ips) > 0 {
		host.HasSeveral = len(ips) > 1
		if !slices.Contains(ips, host.IP) {
			host.IP = ips[0]
		}
	}
	c.hosts[name] = host
}

// noteWorking remembers which of the IPs of a name has accepted a connection.
func (c *hostCache) noteWorking(name string, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	host := c.hosts[name]
	host.IP = conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	c.hosts[name] = host
}

// hostNameOf returns the host of an address; false if that is an IP.
func hostNameOf(address string) (name, port string, isName bool) {
	name, port, err := net.SplitHostPort(address)
	if err != nil || name == "" {
		return "", "", false
	}
	_, err = netip.ParseAddr(name)
	return name, port, err != nil
}

// connect opens a TCP connection. If DNS fails or is slow, it uses the last IP of the host.
func (m *Mesh) connect(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	name, port, isName := hostNameOf(address)
	if !isName {
		return dialer.DialContext(ctx, "tcp", address)
	}

	before := m.hosts.get(name)
	answered := m.hosts.refresh(m.ctx, m.cfg.Resolver, name)
	var impatient <-chan time.Time
	switch {
	case !before.IP.IsValid():
	case before.Failure != nil:
		impatient = time.After(0)
	default:
		impatient = time.After(lookupPatience)
	}

	isFresh := false
	select {
	case <-answered:
		isFresh = m.hosts.get(name).Failure == nil
	case <-impatient:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: name, Err: "no answer in time", IsTimeout: true, UnwrapErr: ctx.Err()}
	}

	host := m.hosts.get(name)
	switch {
	case !host.IP.IsValid():
		return nil, host.Failure
	case !isFresh || !host.HasSeveral:
		return dialer.DialContext(ctx, "tcp", net.JoinHostPort(host.IP.String(), port))
	}

	// The dialer knows how to choose among several IPs.
	dialer.Resolver = m.cfg.Resolver
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	m.hosts.noteWorking(name, conn)
	return conn, nil
}

// LookUpMembers resolves the host names of all members, also of those to which this node has no connection yet. It
// returns the result of Hosts.
func (m *Mesh) LookUpMembers(ctx context.Context) map[string]Host {
	var lookups []<-chan struct{}
	for _, name := range m.hostNames() {
		lookups = append(lookups, m.hosts.refresh(m.ctx, m.cfg.Resolver, name))
	}
	for _, done := range lookups {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return m.Hosts()
}

// Hosts returns what is known about the host names of the members, by name.
func (m *Mesh) Hosts() map[string]Host {
	hosts := map[string]Host{}
	for _, name := range m.hostNames() {
		hosts[name] = m.hosts.get(name)
	}
	return hosts
}

func (m *Mesh) hostNames() []string {
	names := map[string]bool{}
	for _, node := range m.cfg.Members() {
		address, _ := m.cfg.Resolve(node)
		if name, _, isName := hostNameOf(address); isName {
			names[name] = true
		}
	}
	return slices.Collect(maps.Keys(names))
}
