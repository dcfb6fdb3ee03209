package relay_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/relay"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/plugins/traffic/relay/plane"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// process is a relay process that the test has started.
type process struct {
	pid   int
	ended chan struct{}
	err   error // once it has ended
}

// startSuccessor starts a process that takes over a state directory.
func startSuccessor(t *testing.T, binary, dir string) *process {
	t.Helper()
	cmd := exec.Command(binary, plane.WorkerArgument, dir, "take-over")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &process{pid: cmd.Process.Pid, ended: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has ended, as it should
		<-p.ended
	})
	return p
}

// finish waits until a replaced process without connections has ended.
func (p *process) finish(t *testing.T) {
	t.Helper()
	select {
	case <-p.ended:
		if p.err != nil {
			t.Errorf("the replaced process: %v", p.err)
		}
	case <-time.After(maxWait):
		t.Fatalf("the replaced process has no connections, and has not ended within %s", maxWait)
	}
}

// startOther closes the node's driver, and replaces the relay process by one of another binary.
func (n *node) startOther() *process {
	n.t.Helper()
	if err := n.driver.Close(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
	other := filepath.Join(n.t.TempDir(), "other")
	self, err := os.ReadFile("/proc/self/exe")
	if err == nil {
		err = os.WriteFile(other, self, 0o700)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	p := startSuccessor(n.t, other, n.dir)
	// Wait until it has taken over. Otherwise the next driver would find its own binary and replace nothing.
	waittest.Until(n.t, "the process of the other binary serves "+n.name, func() bool { return n.pid() == p.pid })
	return p
}

// upgrade starts the node's driver again. It replaces the process of the other binary.
func (n *node) upgrade() {
	n.t.Helper()
	n.driver = relay.New()
	n.configure()
}

func TestUpgradeKeepsConnections(t *testing.T) {
	p := newPair(t, newAuthority(t))
	client, server := p.connect(t)
	say(t, client, server, "before")
	for _, n := range []*node{p.n1, p.n2} {
		other := n.startOther()
		n.upgrade()
		other.finish(t)
	}
	say(t, server, client, "after")
	if e := p.n1.endpoint(p.id); e.Address != p.address || e.State != sdk.EndpointUp {
		t.Fatalf("the endpoint is %+v, and was at %s", e, p.address)
	}
	next, far := p.connect(t)
	say(t, next, far, "a new one")
}

func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener)
}

// greet sends a text to an echo server and checks the answer.
func greet(address string) error {
	conn, err := dial(address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "hello"); err != nil {
		return err
	}
	if err := conn.CloseWrite(); err != nil {
		return err
	}
	if got, err := io.ReadAll(conn); err != nil || string(got) != "hello" {
		return fmt.Errorf("received %q, %w", got, err)
	}
	return nil
}

func TestUpgradeAcceptsAllConnections(t *testing.T) {
	p := newPair(t, newAuthority(t))
	go func() {
		for {
			conn, err := p.program.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			for made := 0; ; made++ {
				select {
				case <-stop:
					return
				default:
				}
				if err := greet(p.address); err != nil {
					t.Errorf("after %d connections: %v", made, err)
					return
				}
			}
		})
	}
	defer clients.Wait()
	defer close(stop)
	for _, n := range []*node{p.n2, p.n1} {
		other := n.startOther()
		n.upgrade()
		other.finish(t) // although new clients connect
	}
}

func TestReplacedProcessClosesIdleConnections(t *testing.T) {
	p := newPair(t, newAuthority(t))
	other := p.n2.startOther()
	address := p.n1.plan.Members["n2"].Relay
	client, server := p.connect(t)
	say(t, client, server, "in progress")
	wanted := message{"instance": "web-1", "address": p.program.Addr().String()}

	// This end closes none of its connections.
	idle, watch, next := newPeer(t, p.n1.identity, address), newPeer(t, p.n1.identity, address), newPeer(t,
		p.n1.identity, address)
	watch.send(message{"watch": true})
	watch.receive()
	next.send(wanted)
	instance := p.accept(t)
	if answer := next.receive(); answer["error"] != nil {
		t.Fatalf("the relay answers %v", answer)
	}
	p.n2.upgrade()
	next.write(append(frame(nil), frame(wanted.encode())...)) // the end of the stream, and at once the next one
	if _, err := io.ReadAll(instance); err != nil {
		t.Fatalf("the stream in progress: %v", err)
	}
	_ = instance.Close()
	if end := next.read(); len(end) > 0 {
		t.Errorf("instead of the stream's end: %q", end)
	}
	for what, c := range map[string]*peer{"idle": idle, "watching": watch, "used before": next} {
		if err := c.SetDeadline(time.Now().Add(maxWait)); err != nil {
			t.Fatal(err)
		}
		if rest, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the replaced process keeps a connection that is %s; it sends %q", what, rest)
		}
	}

	for range 30 { // longer than the process continues without streams
		say(t, client, server, "continue")
		<-time.After(100 * time.Millisecond)
	}
	select {
	case <-other.ended:
		t.Error("the process has ended before its last stream")
	default:
	}
	_, _ = client.Close(), server.Close()
	other.finish(t)
}

// TestSuccessorServesWithPlan plays the running relay process. It hands over the listener and then does not retire: the
// new process must already serve with the complete plan.
func TestSuccessorServesWithPlan(t *testing.T) {
	a := newAuthority(t)
	dir, own, member, removed := t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()
	a.identify(own, "n2")
	a.identify(member, "n1")
	program, listener := listen(t), listen(t)
	e := plan.Endpoint{Instance: "web-1", Address: program.Addr().String()}
	desired := plane.Desired{
		Settings: plan.Settings{Identity: own, Listen: "127.0.0.1:0"}, Generation: 1,
		Plan: plan.Plan{Serves: []plan.Endpoint{e}, Revoked: []string{a.identify(removed, "n3")}},
	}
	if err := plane.Save(dir, desired); err != nil {
		t.Fatal(err)
	}
	lock, err := handover.TakeLock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Release() }()
	control, err := handover.Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = control.Close() }()
	overdue := time.AfterFunc(maxWait, func() { _ = control.Close() })
	defer overdue.Stop()
	startSuccessor(t, "/proc/self/exe", dir)
	link, err := control.Accept()
	if err != nil {
		t.Fatalf("no process takes over: %v", err)
	}
	defer func() { _ = link.Close() }()
	link.SetTimeout(maxWait)
	var received message
	err = errors.Join(link.Receive(&received), link.Send(message{"lock": true, "listen": desired.Settings.Listen}),
		link.SendLock(lock), link.SendSocket(listener), link.Receive(&received))
	if err != nil {
		t.Fatalf("the successor does not serve: %v", err)
	}
	_ = listener.Close()
	if err := lock.Release(); err != nil {
		t.Error(err)
	}
	if _, err := handover.TakeLock(dir); !errors.Is(err, handover.ErrLocked) {
		t.Errorf("a third process can take the lock: %v", err)
	}

	watch := newPeer(t, member, listener.Addr().String())
	watch.send(message{"watch": true})
	if open := fmt.Sprint(watch.receive()["open"]); open != fmt.Sprint([]string{e.ID()}) {
		t.Errorf("the update says that %s accept connections, want %s", open, e.ID())
	}
	stream := newPeer(t, member, listener.Addr().String())
	stream.send(message{"instance": e.Instance, "address": e.Address})
	if answer := stream.receive(); answer["error"] != nil {
		t.Errorf("a member's connection is refused: %v", answer["error"])
	}
	refused := newPeer(t, removed, listener.Addr().String()) // in TLS 1.3 the client gets the refusal after its handshake
	if _, err := readFrame(refused); err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, io.EOF) {
		t.Errorf("a removed member is not refused: %v", err)
	}
}

// TestRetriesCutRequests has a relay that closes new connections just after a request has arrived, as it may happen
// during a takeover.
func TestRetriesCutRequests(t *testing.T) {
	a := newAuthority(t)
	e := plan.Endpoint{Instance: "web-1", Address: "127.0.0.1:1", Node: "n2"}
	far := newFarRelay(t, a, e.ID(), 2)
	n := newNode(t, a, "n1")
	n.plan.Members["n2"] = plan.Member{Relay: far.listener.Addr().String()}
	n.plan.Reaches = []plan.Endpoint{e}
	n.apply()
	found := n.endpoint(e.ID())
	if found.State != sdk.EndpointUp {
		t.Fatalf("the endpoint is %s", found.State)
	}
	conn, err := dial(found.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if got, err := io.ReadAll(conn); err != nil || string(got) != "hello" {
		t.Errorf("received %q, %v", got, err)
	}
	if left := far.cuts.Load(); left > 0 {
		t.Errorf("%d more requests should have been closed", left)
	}
	far.cuts.Store(1 << 20)
	conn, err = dial(found.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if got, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("from a relay that closes every request: %q, %v, want a reset", got, err)
	}
}
