package plane

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// checkEvery is how often the process checks its files for changes, such as renewed certificates.
const checkEvery = time.Second

// Relay is the process that serves a state directory, or a previous one that still has connections.
type Relay struct {
	dir     string
	id      string // differs for each process
	log     hclog.Logger
	limited *limitedLog // for warnings that other nodes can cause
	trust   *trust
	conns   *conns
	inlet   *inlet
	lock    *handover.Lock
	control *handover.Listener
	ended   chan struct{} // closed by end

	shortcuts shortcuts

	mu         sync.Mutex
	desired    *Store
	isRestored bool             // this process has read the addresses of the last one
	called     time.Time        // when a driver last sent a call
	listener   *net.TCPListener // for members; nil if it does not listen
	listensAt  string           // the setting for which listener was opened
	problems   []string         // why the desired state is not reached
	outlets    map[string]*outlet
	unreported map[string]time.Time // new outlets whose state is not known yet, with the time of their creation
	changes    changeLog            // of the outlets
	addresses  *addresses
	members    map[string]*member
	retired    time.Time // when a new process has taken over; zero before
}

func newRelay(dir string, log hclog.Logger) *Relay {
	t, c, limited := &trust{}, &conns{all: map[*tls.Conn]x509.ExtKeyUsage{}}, newLimitedLog(log)
	return &Relay{
		dir: dir, log: log, limited: limited, trust: t, conns: c, inlet: newInlet(t, c, limited), called: time.Now(),
		id: rand.Text(), ended: make(chan struct{}), desired: NewStore(dir), addresses: newAddresses(dir),
		outlets: map[string]*outlet{}, unreported: map[string]time.Time{}, members: map[string]*member{},
	}
}

// reloadIfChanged applies what has changed on disk, and everything if there are problems.
func (r *Relay) reloadIfChanged() error {
	if _, err := os.Stat(filepath.Join(r.dir, desiredFile)); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refresh()
}

// reload reads all files and applies them.
func (r *Relay) reload() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.desired.Forget()
	return r.refresh()
}

// refresh reads the new files and applies them. r.mu must be held.
func (r *Relay) refresh() error {
	d := r.desired
	ids, isNew, err := d.Refresh()
	if err != nil {
		return err
	}
	if isNew || len(r.problems) > 0 || r.trust.needsLoad(d.Settings.Identity) {
		r.applyAll()
	} else if len(ids) > 0 {
		r.inlet.changeServed(d.Endpoints.Serves, ids)
		if r.retired.IsZero() {
			r.applyPlan(ids)
		}
	}
	return nil
}

// applyAll applies the whole desired state. r.mu must be held.
func (r *Relay) applyAll() {
	d := r.desired
	r.problems = nil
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
	r.inlet.setServed(d.Endpoints.Serves)
	if r.retired.IsZero() {
		r.listen(d.Settings.Listen)
		r.applyPlan(keysOf(d.Endpoints.Reaches, r.addresses.all)) // every outlet has an address
	}
}

// listen listens for members. r.mu must be held.
func (r *Relay) listen(address string) {
	if r.listener != nil && address == r.listensAt {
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
	r.listener, r.listensAt = listener.(*net.TCPListener), address
	go r.inlet.accept(r.listener)
}

// accept forwards the connections of this node's proxies to an instance.
func (r *Relay) accept(listener net.Listener, m *member, e plan.Endpoint) {
	defer r.shortcuts.offer(listener.Addr().(*net.TCPAddr).AddrPort().Port(), &destination{m, e})()
	r.serve(listener, func(conn net.Conn) { r.forward(socket.New(conn.(*net.TCPConn)), m, e) })
}

// serve handles the connections of a listener until that is closed.
func (r *Relay) serve(listener net.Listener, handle func(net.Conn)) {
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
			handle(conn)
		}()
	}
}

// forward forwards one connection to an instance.
func (r *Relay) forward(conn program, m *member, e plan.Endpoint) {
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
