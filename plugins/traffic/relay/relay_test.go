package relay_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/relay"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/plugins/traffic/relay/plane"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// maxWait is how long a test waits for an event before it fails.
const maxWait = time.Minute

// TestMain lets the test binary run the relay process, as the driver's binary does.
func TestMain(m *testing.M) {
	if relay.Work() {
		return
	}
	os.Exit(m.Run())
}

// node is a member with a relay.
type node struct {
	t          *testing.T
	name       string
	driver     *relay.Driver
	dir        string
	identity   string
	serial     string // of its certificate
	generation uint64
	plan       plan.Plan
}

func newNode(t *testing.T, a *authority, name string) *node {
	t.Helper()
	n := &node{
		t: t, name: name, driver: relay.New(), dir: t.TempDir(), identity: t.TempDir(),
		plan: plan.Plan{Members: map[string]plan.Member{}},
	}
	n.serial = a.identify(n.identity, name)
	n.configure()
	t.Cleanup(func() {
		if err := n.driver.Remove(context.Background(), plan.Route, 0, 0); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *node) configure() {
	n.t.Helper()
	config, err := json.Marshal(plan.Settings{Identity: n.identity, Listen: "127.0.0.1:0"})
	if err != nil {
		n.t.Fatal(err)
	}
	if err := n.driver.Configure(n.t.Context(),
		sdk.ConfigureRequest{Target: plan.Target, Node: n.name, StateDir: n.dir, Config: config}); err != nil {
		n.t.Fatal(err)
	}
}

// apply applies the node's plan.
func (n *node) apply() {
	n.t.Helper()
	config, err := json.Marshal(n.plan)
	if err != nil {
		n.t.Fatal(err)
	}
	n.generation++
	if err := n.driver.Apply(n.t.Context(),
		sdk.Route{ID: plan.Route, Generation: n.generation, Config: config}); err != nil {
		n.t.Fatal(err)
	}
}

// endpoint waits until the relay reports an endpoint, and returns it.
func (n *node) endpoint(id string) (found sdk.EndpointObservation) {
	n.t.Helper()
	waittest.Until(n.t, n.name+" knows "+id, func() bool {
		seen, err := n.driver.Observe(n.t.Context(), plan.Route)
		if err != nil {
			n.t.Fatal(err)
		}
		for _, p := range seen.Pools {
			for _, e := range p.Endpoints {
				if e.ID == id {
					found = e
					return true
				}
			}
		}
		return false
	})
	return found
}

// pair is two nodes, and a program on n2 that n1 reaches through both relays.
type pair struct {
	n1, n2  *node
	program net.Listener
	id      string
	address string // of the program, on n1
}

func newPair(t *testing.T, a *authority) *pair {
	t.Helper()
	program, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Close() })
	p := &pair{n1: newNode(t, a, "n1"), n2: newNode(t, a, "n2"), program: program}
	e := plan.Endpoint{Instance: "web-1", Address: program.Addr().String()}
	p.n2.plan.Serves = []plan.Endpoint{e}
	p.n2.apply()
	e.Node = "n2"
	p.n1.plan.Members["n2"] = plan.Member{Relay: p.n2.endpoint(plan.Inlet).Address}
	p.n1.plan.Reaches = []plan.Endpoint{e}
	p.n1.apply()
	p.id = e.ID()
	found := p.n1.endpoint(p.id)
	if found.State != sdk.EndpointUp {
		t.Fatalf("the endpoint is %s after Apply", found.State)
	}
	p.address = found.Address
	return p
}

// connect opens a connection, and returns both ends.
func (p *pair) connect(t *testing.T) (client, server *net.TCPConn) {
	t.Helper()
	c, err := dial(p.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, p.accept(t)
}

// accept accepts the program's next connection.
func (p *pair) accept(t *testing.T) *net.TCPConn {
	t.Helper()
	if err := p.program.(*net.TCPListener).SetDeadline(time.Now().Add(maxWait)); err != nil {
		t.Fatal(err)
	}
	s, err := p.program.Accept()
	if err != nil {
		t.Fatalf("the program got no connection: %v", err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := s.SetDeadline(time.Now().Add(maxWait)); err != nil {
		t.Fatal(err)
	}
	return s.(*net.TCPConn)
}

// dial opens a connection whose reads and writes fail when they take too long.
func dial(address string) (*net.TCPConn, error) {
	c, err := net.DialTimeout("tcp", address, maxWait)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), c.SetDeadline(time.Now().Add(maxWait))
}

// say sends a text, and checks that it arrives at the other end.
func say(t *testing.T, from, to net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(from, text); err != nil {
		t.Fatalf("send %q: %v", text, err)
	}
	got := make([]byte, len(text))
	if _, err := io.ReadFull(to, got); err != nil || string(got) != text {
		t.Fatalf("received %q, %v, want %q", got, err, text)
	}
}

func TestForwardsHalfCloseAndReset(t *testing.T) {
	p := newPair(t, newAuthority(t))

	client, server := p.connect(t)
	say(t, server, client, "220 the server speaks first")
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	go func() {
		_, _ = client.Write(data)
		_ = client.CloseWrite()
	}()
	if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d of %d bytes arrived, %v", len(got), len(data), err)
	}
	say(t, server, client, "an answer after the client's end")
	_ = server.Close()
	if got, err := io.ReadAll(client); err != nil || len(got) > 0 {
		t.Errorf("at the server's end: %q, %v", got, err)
	}

	client, server = p.connect(t)
	say(t, client, server, "hello")
	if err := errors.Join(server.SetLinger(0), server.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server reset the connection, the client sees %v", err)
	}

	client, server = p.connect(t)
	say(t, client, server, "hello")
	if err := errors.Join(client.SetLinger(0), client.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(server); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client reset the connection, the server sees %v", err)
	}
}

func TestUnreachableInstanceRefusesConnections(t *testing.T) {
	p := newPair(t, newAuthority(t))
	address := p.program.Addr().String()
	_ = p.program.Close()
	waittest.Until(t, "connections are refused", func() bool {
		conn, err := dial(p.address)
		if err == nil {
			_, _ = io.ReadAll(conn)
			_ = conn.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
	if e := p.n1.endpoint(p.id); e.State != sdk.EndpointDown || e.Address != p.address {
		t.Errorf("the endpoint is %+v", e)
	}
	var err error
	p.program, err = net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.program.Close() }()
	go func() { // the relay connects, too
		for {
			conn, err := p.program.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "back")
			_ = conn.Close()
		}
	}()
	waittest.Until(t, "the program is reachable again", func() bool {
		conn, err := dial(p.address)
		if err != nil {
			return false
		}
		defer func() { _ = conn.Close() }()
		got, _ := io.ReadAll(conn)
		return string(got) == "back"
	})
}

func TestRefusesStrangersAndOtherPorts(t *testing.T) {
	soak.Slow(t)
	a := newAuthority(t)
	p := newPair(t, a)
	client, server := p.connect(t)
	say(t, client, server, "hello")

	// An instance that the other node does not run, at a port where another program listens.
	wrong := plan.Endpoint{Instance: "web-2", Address: p.program.Addr().String(), Node: "n2"}
	p.n1.plan.Reaches = append(p.n1.plan.Reaches, wrong)
	p.n1.apply()
	if conn, err := dial(p.n1.endpoint(wrong.ID()).Address); err == nil {
		if got, err := io.ReadAll(conn); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection to an instance that is not there was not reset: %q, %v", got, err)
		}
		_ = conn.Close()
	}

	// A node of another cluster.
	stranger := newNode(t, newAuthority(t), "n1")
	stranger.plan = p.n1.plan
	stranger.apply()
	if e := stranger.endpoint(p.id); e.State != sdk.EndpointDown {
		t.Errorf("a stranger reaches the program: %+v", e)
	}

	// A removed member: its connections are reset, and new ones refused.
	p.n2.plan.Revoked = []string{p.n1.serial}
	p.n2.apply()
	if _, err := io.ReadAll(server); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection of a removed member was not reset: %v", err)
	}
	waittest.Until(t, "a removed member is refused", func() bool { return p.n1.endpoint(p.id).State == sdk.EndpointDown })

	// The stranger refuses the certificate of n2, and n2 that of the removed member.
	for _, n := range []*node{stranger, p.n1} {
		waittest.Until(t, "the reason is the certificate", func() bool {
			return plan.IsCertificateRefused(n.endpoint(plan.UnreachedID("n2")).Reason)
		})
	}

	// It joins again, with a new certificate.
	p.n1.serial = a.identify(p.n1.identity, "n1")
	waittest.Until(t, "the new certificate is used", func() bool { return p.n1.endpoint(p.id).State == sdk.EndpointUp })
	client, server = p.connect(t)
	say(t, client, server, "hello again")
}

// pid is the process in charge of a node's relay; 0: there is none. Unlike the driver it starts none.
func (n *node) pid() int {
	n.t.Helper()
	link, err := handover.Dial(n.dir)
	if err != nil {
		return 0
	}
	defer func() { _ = link.Close() }()
	link.SetTimeout(maxWait)
	var report plane.Report
	if err := errors.Join(link.Send(struct{}{}), link.Receive(&report)); err != nil {
		return 0 // it has just handed over, or ended
	}
	return report.PID
}

func TestCrashKeepsAddresses(t *testing.T) {
	p := newPair(t, newAuthority(t))
	for _, n := range []*node{p.n1, p.n2} {
		n.crash()
		// in tests a new process has another port
		p.n1.plan.Members["n2"] = plan.Member{Relay: p.n2.endpoint(plan.Inlet).Address}
		p.n1.apply()
	}
	waittest.Until(t, "the program is reachable again", func() bool { return p.n1.endpoint(p.id).State == sdk.EndpointUp })
	if e := p.n1.endpoint(p.id); e.Address != p.address {
		t.Errorf("the program is at %s, and was at %s", e.Address, p.address)
	}
	client, server := p.connect(t)
	say(t, client, server, "hello")
}
