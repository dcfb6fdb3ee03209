package plane

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The files in the state directory.
const (
	desiredFile   = "desired.json" // written by the driver
	addressesFile = "places.json"  // the addresses of the outlets
)

// checkEvery is how often the process checks its files for changes, such as renewed certificates.
const checkEvery = time.Second

// Desired is the desired state of a relay. The driver writes it.
type Desired struct {
	Settings   plan.Settings `json:"settings"`
	Generation uint64        `json:"generation"` // of the plan; 0 if there is no plan yet
	Plan       plan.Plan     `json:"plan"`
}

// Save writes the desired state into a state directory.
func Save(dir string, d Desired) error { return durable.WriteJSON(filepath.Join(dir, desiredFile), d) }

// Load reads the desired state of a state directory. It returns the zero value if there is none.
func Load(dir string) (d Desired, err error) {
	if err = durable.ReadJSON(filepath.Join(dir, desiredFile), &d); errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	return d, err
}

// Cache is Load for a caller that reads often: it decodes the file only after a change. The zero value is empty.
type Cache struct {
	file    fs.FileInfo
	desired Desired
}

// Load returns the desired state of a state directory. The caller must not change the lists in it.
func (c *Cache) Load(dir string) (d Desired, err error) {
	file, _ := os.Stat(filepath.Join(dir, desiredFile)) // Load reports the error
	if os.SameFile(file, c.file) && file.ModTime().Equal(c.file.ModTime()) && file.Size() == c.file.Size() {
		return c.desired, nil
	}
	d, err = Load(dir)
	if err == nil {
		c.file, c.desired = file, d
	}
	return d, err
}

// Save writes the desired state of a state directory, and keeps it for Load.
func (c *Cache) Save(dir string, d Desired) error {
	*c = Cache{}
	if err := Save(dir, d); err != nil {
		return err
	}
	c.file, _ = os.Stat(filepath.Join(dir, desiredFile)) // without it, Load reads the file
	c.desired = d
	return nil
}

// Relay is the process that serves a state directory, or a previous one that still has connections.
type Relay struct {
	dir     string
	log     hclog.Logger
	limited *limitedLog // for warnings that other nodes can cause
	trust   *trust
	conns   *conns
	inlet   *inlet
	lock    *handover.Lock
	control *handover.Listener
	ended   chan struct{} // closed by end

	mu        sync.Mutex
	desired   Desired
	loaded    time.Time        // modification time of the file of desired
	called    time.Time        // when a driver last sent a call
	listener  *net.TCPListener // for members; nil if it does not listen
	problems  []string         // why the desired state is not reached
	outlets   map[string]*outlet
	addresses map[string]netip.AddrPort // of the outlets, also of the last process
	members   map[string]*member
	retired   time.Time // when a new process has taken over; zero before
}

func newRelay(dir string, log hclog.Logger) *Relay {
	t, c, limited := &trust{}, &conns{all: map[*tls.Conn]x509.ExtKeyUsage{}}, newLimitedLog(log)
	return &Relay{
		dir: dir, log: log, limited: limited, trust: t, conns: c, inlet: newInlet(t, c, limited), called: time.Now(),
		ended:   make(chan struct{}),
		outlets: map[string]*outlet{}, addresses: map[string]netip.AddrPort{}, members: map[string]*member{},
	}
}

// reloadIfChanged reloads if the desired state or the node's identity has changed on disk, or if there are problems.
func (r *Relay) reloadIfChanged() error {
	r.mu.Lock()
	loaded, identity, sound := r.loaded, r.desired.Settings.Identity, len(r.problems) == 0
	r.mu.Unlock()
	info, err := os.Stat(filepath.Join(r.dir, desiredFile))
	if err != nil {
		return err
	}
	if sound && info.ModTime().Equal(loaded) && !r.trust.needsLoad(identity) {
		return nil
	}
	return r.reload()
}

// reload reads the files and applies them.
func (r *Relay) reload() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	loaded := time.Time{}
	if info, err := os.Stat(filepath.Join(r.dir, desiredFile)); err == nil {
		loaded = info.ModTime() // read before the file, so that the next check finds a change in between
	}
	d, err := Load(r.dir)
	if err != nil {
		return err
	}
	r.loaded, r.problems = loaded, nil
	r.trust.setRecovering(d.Plan.Recovering)
	renewed, err := r.trust.load(d.Settings.Identity)
	if err != nil {
		r.problems = append(r.problems, err.Error())
	}
	if r.trust.revoke(&d.Plan) || renewed {
		r.conns.closeRefused(r.trust, r.log)
		for _, m := range r.members {
			m.reconnect()
		}
	}
	r.inlet.setServed(d.Plan.Serves)
	if r.retired.IsZero() {
		r.listen(d.Settings.Listen)
		r.applyPlan(&d.Plan)
	}
	r.desired = d
	return nil
}

// listen listens for members. r.mu must be held.
func (r *Relay) listen(address string) {
	if r.listener != nil && (address == r.desired.Settings.Listen || r.desired.Settings.Listen == "") {
		return
	}
	if r.listener != nil {
		_ = r.listener.Close() // accepted connections continue
		r.listener = nil
	}
	if address == "" {
		return
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		r.problems = append(r.problems,
			fmt.Sprintf("members cannot connect: %v; choose another port with relay = \"ADDRESS:PORT\" in the cluster block",
				err))
		return
	}
	r.listener = listener.(*net.TCPListener)
	go r.inlet.accept(r.listener)
}

// applyPlan creates and removes members and outlets. r.mu must be held.
func (r *Relay) applyPlan(p *plan.Plan) {
	wanted, nodes := map[string]bool{}, map[string]bool{}
	urgent := map[string]bool{}
	for _, id := range p.Urgent {
		urgent[id] = true
	}
	for _, e := range p.Reaches {
		wanted[e.ID()], nodes[e.Node] = true, true
		if m := r.members[e.Node]; m != nil {
			m.setAddress(p.Members[e.Node].Relay)
		} else {
			r.members[e.Node] = newMember(e.Node, p.Members[e.Node].Relay, r.trust, r.memberChanged)
		}
		if r.outlets[e.ID()] == nil {
			o, err := newOutlet(e, r.addresses[e.ID()])
			if err != nil {
				r.problems = append(r.problems, err.Error())
				continue
			}
			o.used = o.address == r.addresses[e.ID()] // proxies have this address in their routes
			r.outlets[e.ID()] = o
		}
	}
	for id, o := range r.outlets {
		if !wanted[id] {
			o.close()
			delete(r.outlets, id)
		}
	}
	for node, m := range r.members {
		m.setUrgent(urgent)
		if !nodes[node] {
			m.close()
			delete(r.members, node)
		}
	}
	r.updateOutlets()
}

// memberChanged updates the outlets after a member's state has changed.
func (r *Relay) memberChanged() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.retired.IsZero() {
		r.updateOutlets()
	}
}

// updateOutlets opens the outlets of reachable instances, and closes those of unreachable ones. An outlet stays as it
// is while the state of its instance is unknown, because it may come open from the previous process. r.mu must be held.
func (r *Relay) updateOutlets() {
	for id, o := range r.outlets {
		m := r.members[o.endpoint.Node]
		if m == nil {
			continue
		}
		known, up := m.state(id)
		var err error
		switch {
		case up:
			err = o.open(func(l net.Listener) { r.accept(l, m, o.endpoint) })
		case known:
			err = o.refuse()
		}
		if err != nil {
			r.problems = append(r.problems, fmt.Sprintf("instance %s cannot be reached at %s: %v", id, o.address, err))
			o.close()
			delete(r.outlets, id) // the next reload creates it again, if necessary with another port
		}
	}
	r.saveAddresses()
}

// saveAddresses saves the addresses of the outlets for the next process. r.mu must be held.
func (r *Relay) saveAddresses() {
	changed := len(r.addresses) != len(r.outlets)
	for id, o := range r.outlets {
		changed = changed || r.addresses[id] != o.address
	}
	if !changed {
		return
	}
	clear(r.addresses)
	for id, o := range r.outlets {
		r.addresses[id] = o.address
	}
	if err := durable.WriteJSON(filepath.Join(r.dir, addressesFile), r.addresses); err != nil {
		r.log.Error("cannot save the addresses of the outlets; they change if the relay crashes", "error", err)
	}
}

// accept forwards the connections of this node's proxies to an instance.
func (r *Relay) accept(listener net.Listener, m *member, e plan.Endpoint) {
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // no free file descriptors, or the client has already disconnected
			<-time.After(10 * time.Millisecond)
			continue
		}
		r.conns.busy.Add(1)
		go func() {
			defer r.conns.busy.Add(-1)
			r.forward(conn.(*net.TCPConn), m, e)
		}()
	}
}

// takeOutlet creates an outlet with the listener of the previous process.
func (r *Relay) takeOutlet(e plan.Endpoint, l *net.TCPListener, relay string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.members[e.Node]
	if m == nil {
		m = newMember(e.Node, relay, r.trust, r.memberChanged)
		r.members[e.Node] = m
	}
	r.outlets[e.ID()] = &outlet{
		endpoint: e, address: l.Addr().(*net.TCPAddr).AddrPort(), listener: l, made: time.Now(), used: true,
	}
	go r.accept(l, m, e)
}

// forward forwards one connection to an instance.
func (r *Relay) forward(conn *net.TCPConn, m *member, e plan.Endpoint) {
	defer m.onVanish(e.ID(), func() { reset(conn) })()
	far, err := m.stream(context.Background(), request{Instance: e.Instance, Address: e.Address})
	if err != nil {
		r.limited.warn("an instance is unreachable", "instance", e.Instance, "node", e.Node, "error", err)
		reset(conn)
		return
	}
	if !r.conns.add(far.Conn, x509.ExtKeyUsageServerAuth) {
		reset(conn)
		reset(far)
		return
	}
	again := splice(conn, far)
	r.conns.remove(far.Conn)
	if again {
		m.returnSpare(far)
	}
}

// Report describes the state of the relay process.
type Report struct {
	PID        int       `json:"pid"`
	Generation uint64    `json:"generation"` // of the applied plan
	Listen     string    `json:"listen"`     // address for members; empty if it does not listen
	Reaches    []Reached `json:"reaches"`
	Problems   []string  `json:"problems"`
	Conns      int       `json:"conns"`
	// Unreached has the nodes whose relay is unreachable, with the reason. Problems has them, too.
	Unreached map[string]string `json:"unreached,omitempty"`
}

// Reached is the local address of an instance on another node. A new instance is reported as soon as its state is
// known.
type Reached struct {
	ID      string `json:"id"` // of the plan's endpoint
	Address string `json:"address"`
	Up      bool   `json:"up"`
}

// reportAfter is how long a relay must be unreachable before this node reports a problem. If the whole node is down,
// the cluster knows that by then.
const reportAfter = 6 * time.Second

// unreachable explains why a relay is unreachable, and what to do.
func unreachable(node, address string, why error) string {
	if address == "" {
		return fmt.Sprintf("the node has no relay; upgrade instard on %s, or see instar node show %s", node, node)
	}
	var operation *net.OpError
	if errors.As(why, &operation) {
		why = operation.Err // the message has the address already
	}
	_, port, _ := net.SplitHostPort(address)
	return fmt.Sprintf("its relay at %s: %v; allow all members to connect to TCP port %s of %s (instard check there "+
		"prints the rule)", address, why, port, node)
}

// report collects the state of all members, and of all outlets unless it is brief.
func (r *Relay) report(brief bool) (out Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out = Report{
		PID: os.Getpid(), Generation: r.desired.Generation, Problems: slices.Clone(r.problems),
		Conns: int(r.conns.busy.Load()),
	}
	if r.listener != nil {
		out.Listen = r.listener.Addr().String()
	}
	if !brief {
		out.Reaches = r.listReached()
	}
	for node, m := range r.members {
		address, since, why := m.problem()
		if why == nil || r.desired.Plan.Members[node].Away || time.Since(since) < reportAfter {
			continue
		}
		if out.Unreached == nil {
			out.Unreached = map[string]string{}
		}
		out.Unreached[node] = unreachable(node, address, why)
		out.Problems = append(out.Problems,
			fmt.Sprintf("the instances of node %s are unreachable: %s", node, out.Unreached[node]))
	}
	slices.Sort(out.Problems)
	return out
}

// listReached returns the outlets whose state is known, by id. r.mu must be held.
func (r *Relay) listReached() (all []Reached) {
	for id, o := range r.outlets {
		_, up := r.members[o.endpoint.Node].state(id)
		up = up && o.listener != nil // updateOutlets opens it just after the member's update
		o.used = o.used || up || time.Since(o.made) > dialTimeout
		if o.used {
			all = append(all, Reached{ID: id, Address: o.address.String(), Up: up})
		}
	}
	slices.SortFunc(all, func(a, b Reached) int { return strings.Compare(a.ID, b.ID) })
	return all
}
