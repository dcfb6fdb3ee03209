// Package links chooses where the links of a node listen, and opens the data planes that have them. A link is the route
// by which instances of this node call another service. Its listener is for this node alone, and keeps its address
// while instances may use it. The package also makes the kernel lead the names of services to their links.
package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// loopback is the host of links for instances that share the node's loopback interface. Outgoing connections never
	// use it, so they do not take the port of a link while its data plane starts again. Relays use another one.
	loopback = "127.76.0.1"
	// FirstPort begins the range in which links listen. It is below the one from which systems choose the ports of
	// outgoing connections.
	FirstPort = 20000
	// LastPort ends that range.
	LastPort = 31999
	ports    = LastPort - FirstPort + 1
	// lookEvery is how often the addresses of the node's compute targets are looked at.
	lookEvery = 2 * time.Second
	// retryEvery is how often a target that is not healthy is asked to confirm its access.
	retryEvery = 30 * time.Second
)

// Config is what Links needs.
type Config struct {
	Node    string
	Cluster string // its id
	File    string // where the listeners are saved
	State   *state.State
	Targets func() []core.Target // of this node
	// IsOnDemand reports whether this machine has an address only while instances run.
	IsOnDemand func(nodeAddress string) bool
	// Open opens a target of core.LinkDriver with its Access. It is called again when that changes.
	Open   func(ctx context.Context, target string) error
	Logger hclog.Logger
}

// Links are the listeners of a node's links. Make them with New and run them with Run.
type Links struct {
	cfg   Config
	table table

	opening sync.Mutex // held while a target is opened; before mu

	mu    sync.Mutex
	saved map[string]*listeners // by target
	// attempts has the latest call of Open for each target.
	attempts map[string]attempt
	lastGap  time.Time
}

// attempt is a call of Open.
type attempt struct {
	access Access
	at     time.Time
	err    error // nil: the data plane has confirmed access
}

// listeners are the links of one target.
type listeners struct {
	Host  string         `json:"host"`
	Ports map[string]int `json:"ports"` // by route
	// Users are the compute targets whose instances have reached the node at Host, as DRIVER/NAME. They are saved
	// because a driver does not report the address while its engine is down.
	Users []string `json:"users,omitempty"`
	// OnDemand means that this machine has Host only while instances run, as with Podman. The links listen there anyway,
	// because the first instance waits for them.
	OnDemand bool `json:"on_demand,omitempty"`
	// Called is Access.Routes.
	Called []string `json:"called,omitzero"`
	// Bridges is Access.Bridges.
	Bridges   map[string][]string `json:"bridges,omitempty"`
	Resolvers map[string]resolver `json:"resolvers,omitempty"` // by resolverKey
	Siblings  map[string]sibling  `json:"siblings,omitempty"`  // by main link
	// Table is the node's table for names, at core.LinkTarget. It is saved before the table is written.
	Table string `json:"table,omitempty"`
	// Direct is at core.LinkTarget, too.
	Direct *direct `json:"direct,omitempty"`
}

// New reads the listeners that were chosen before.
func New(cfg Config) (*Links, error) {
	l := &Links{cfg: cfg, saved: map[string]*listeners{}, attempts: map[string]attempt{}}
	l.table.changed, l.table.called = make(chan struct{}, 1), map[netip.AddrPort]string{}
	if err := durable.ReadJSON(cfg.File, &l.saved); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listeners of the links: %w", err)
	}
	return l, nil
}

// Target returns the link target for instances that reach the node at an address; empty: through the loopback
// interface.
func Target(nodeAddress string) string {
	if nodeAddress == "" {
		return core.LinkTarget
	}
	return core.LinkTarget + "-" + strings.NewReplacer(".", "-", ":", "-").Replace(nodeAddress)
}

// ValueAt returns a value of a service whose link listens at an address.
func ValueAt(v core.ServiceValue, address string) string {
	host, port, _ := net.SplitHostPort(address) // Listen has joined them
	switch v.Attribute {
	case core.ServiceHost:
		return host
	case core.ServicePort, core.ServicePorts:
		return port
	}
	return address
}

// Run opens the targets as soon as there is a link, until ctx ends. They go on after that.
func (l *Links) Run(ctx context.Context) error {
	watch := l.cfg.State.Watch(core.KindRoute, core.KindInstance)
	defer watch.Stop()
	if err := l.cfg.State.Ready(ctx); err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { l.keepTable(ctx) })
	group.Go(func() { l.resetLostCalls(ctx) })
	needed, warned := false, map[string]bool{}
	for _, route := range state.Routes.All(l.cfg.State.View()) {
		needed = needed || route.Spec.Link != nil
	}
	tick := pulse.NewTicker(lookEvery)
	defer tick.Stop()
	for due := true; ; {
		needed = needed || l.hasProjects()
		if needed && due {
			l.openTargets(ctx, warned)
		}
		select {
		case <-watch.Changed():
			changes := watch.Take()
			linked := slices.ContainsFunc(changes, isLinkChange)
			needed, due = needed || linked, linked || slices.ContainsFunc(changes, l.isCallerChange)
		case <-tick.C:
			due = true
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func isLinkChange(c state.Change) bool {
	return c.Kind == core.KindRoute && strings.HasPrefix(c.ID, core.LinkName(c.Service))
}

// isCallerChange reports whether a change is that of an instance that calls other services.
func (l *Links) isCallerChange(c state.Change) bool {
	if c.Kind != core.KindInstance {
		return false
	}
	view := l.cfg.State.View()
	inst, ok := state.Instances.Get(view, c.ID)
	return ok && len(specOf(view, &inst).Calls) > 0
}

// openTargets opens a target for each address at which instances reach this node. warned has the targets whose failure
// was logged.
func (l *Links) openTargets(ctx context.Context, warned map[string]bool) {
	targets, hosts := l.cfg.Targets(), []string{""}
	for _, t := range targets {
		switch {
		case t.Kind == core.DriverCompute && t.NodeAddress != "" && t.NodeAddress != sdk.NoNodeAddress:
			hosts = append(hosts, t.NodeAddress)
		case t.Kind == core.DriverTraffic && t.Driver == core.LinkDriver:
			hosts = append(hosts, l.hostOf(t.Name))
		}
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		name := Target(host)
		err := l.openTarget(ctx, host, targets)
		if err != nil && !warned[name] && ctx.Err() == nil {
			l.cfg.Logger.Warn("instances may not reach other services", "target", name,
				"address", cmp.Or(host, loopback), "error", err)
		}
		warned[name] = err != nil
	}
}

// hostOf returns the address of a link target; empty for the loopback interface, and for other targets.
func (l *Links) hostOf(target string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.saved[target]; at != nil && target != core.LinkTarget {
		return at.Host
	}
	return ""
}

// openTarget opens the target for an address, or configures it again if its access has changed.
func (l *Links) openTarget(ctx context.Context, nodeAddress string, targets []core.Target) error {
	l.opening.Lock()
	defer l.opening.Unlock()

	name, host := Target(nodeAddress), cmp.Or(nodeAddress, loopback)
	l.mu.Lock()
	last, open := l.attempts[name]
	l.mu.Unlock()
	if !open {
		if err := l.admitTarget(name, host); err != nil {
			return err
		}
	}
	if err := l.updateAccess(name, targets); err != nil {
		return err
	}
	access := l.Access(name)
	healthy := slices.ContainsFunc(targets, func(t core.Target) bool {
		return t.Driver == core.LinkDriver && t.Name == name && t.Healthy
	})
	retry := last.err != nil && (healthy || time.Since(last.at) > retryEvery)
	if open && !retry && reflect.DeepEqual(access, last.access) {
		return last.err
	}
	err := l.cfg.Open(ctx, name) // the target is supervised also if this fails
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts[name] = attempt{access: access, at: time.Now(), err: err}
	return err
}

// admitTarget adds the target for an address, unless the address is not one of this machine.
func (l *Links) admitTarget(name, host string) error {
	onDemand := l.cfg.IsOnDemand(host)
	if !onDemand {
		if err := checkLocal(host); err != nil {
			return err
		}
	}
	l.addTarget(name, host)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.saved[name].OnDemand = l.saved[name].OnDemand || onDemand
	return nil
}

// checkLocal returns an error if this machine does not have an address.
func checkLocal(host string) error {
	if err := tryListen(host, 0); err != nil {
		return fmt.Errorf("the address is not one of this machine: %w", err)
	}
	return nil
}

// tryListen returns an error if no program can listen at a port now. Port 0 stands for any.
func tryListen(host string, port int) error {
	listener, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return err
	}
	return listener.Close()
}

func isFreeForUDP(host string, port int) bool {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(host), Port: port})
	return err == nil && conn.Close() == nil
}

func (l *Links) addTarget(name, host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.saved[name] == nil {
		l.saved[name] = &listeners{Host: host, Ports: map[string]int{}}
	}
}

// Former returns the targets that had links before this start, if this machine still has their addresses or gets them
// on demand.
func (l *Links) Former() (targets []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, at := range l.saved {
		if at.OnDemand || checkLocal(at.Host) == nil {
			targets = append(targets, name)
		}
	}
	slices.Sort(targets)
	return targets
}

// Listen returns the address at which a link listens at a target. It stays the same until Move.
func (l *Links) Listen(target, route string) (string, error) {
	return l.listen(target, route, false)
}

// Move chooses another address for a link, because another program has taken the first one. No instance may use it.
func (l *Links) Move(target, route string) error {
	_, err := l.listen(target, route, true)
	return err
}

func (l *Links) listen(target, route string, move bool) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.saved[target]
	if at == nil {
		return "", core.Errorf(core.CodeUnavailable, "node %s has no target %s for links yet", l.cfg.Node, target)
	}
	port := at.Ports[route]
	if port == 0 || move {
		port = l.freePort(at, target+"/"+route, port)
		next := map[string]int{route: port}
		for name, port := range at.Ports {
			if _, there := state.Routes.Get(l.cfg.State.View(), name); there && name != route {
				next[name] = port
			}
		}
		at.Ports = next
		if err := durable.WriteJSON(l.cfg.File, l.saved); err != nil {
			return "", fmt.Errorf("listeners of the links: %w", err)
		}
		select {
		case l.table.changed <- struct{}{}:
		default:
		}
	}
	return net.JoinHostPort(at.Host, strconv.Itoa(port)), nil
}

// freePort returns a port at which nothing listens, and which no other link has. Nodes that share a machine begin at
// different ones.
func (l *Links) freePort(at *listeners, name string, after int) int {
	taken := map[int]bool{after: true}
	for _, other := range l.saved { // the address of a name follows from the port alone
		for _, port := range other.Ports {
			taken[port] = true
		}
		for _, r := range other.Resolvers {
			taken[r.Port] = true
		}
	}
	for number := range cmp.Or(directOf(l.saved), &direct{}).Guards {
		taken[int(number)] = true
	}
	host := at.Host
	if checkLocal(host) != nil {
		host = "" // the bridge does not exist yet, so take a port that is free at all addresses
	}
	first := int(crc32.ChecksumIEEE([]byte(l.cfg.Node+"/"+name)) % ports)
	for i := range ports {
		port := FirstPort + (first+i)%ports
		if !taken[port] && tryListen(host, port) == nil && isFreeForUDP(host, port) {
			return port
		}
	}
	return FirstPort + first // all are taken, and the data plane says so
}
