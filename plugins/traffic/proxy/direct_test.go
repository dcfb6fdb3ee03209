package proxy_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// witnessScript answers each line with its name and the port of its peer. The line "close" closes its listener first,
// and "listen" opens it again.
const witnessScript = `
import select, socket, sys
name, host, port, clients = sys.argv[1], sys.argv[2], 0, []
def listen():
    s = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, port != 0)
    s.bind((host, port))
    s.listen()
    return [s]
listeners = listen()
port = listeners[0].getsockname()[1]
print(port, flush=True)
while True:
    s = select.select(listeners + clients, [], [])[0][0]
    if s in listeners:
        clients.append(s.accept()[0])
        continue
    try:
        word = s.recv(99).split()[0]
        if word == b"close": listeners.pop().close()
        if word == b"listen": listeners = listen()
        s.send(f"{name} {s.getpeername()[1]}\n".encode())
    except (OSError, IndexError):
        clients.remove(s)
        s.close()
`

// startWitness runs the script in a control group, as the driver process would, and returns its direct pool.
func startWitness(t *testing.T, revision int, host string) sdk.Pool {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}

	id, root := rand.Text(), cgroup.Open("proxy-test-"+rand.Text())
	t.Cleanup(root.Close)
	group := root.Group(id)
	succeed(t, group.Create(cgroup.Limits{}))

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `echo $$ >"$0"; exec python3 -Sc "$@"`,
		group.ProcsFile(), witnessScript, fmt.Sprint(revision), host)
	out, err := cmd.StdoutPipe()
	succeed(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		succeed(t, group.Remove(context.Background()))
	})

	var port string
	_, err = fmt.Fscan(out, &port)
	succeed(t, err)
	return sdk.Pool{
		Revision: revision, Weight: 1, Direct: true, Preferred: []string{id},
		Endpoints: []sdk.Endpoint{{ID: id, Address: "127.0.0.1:" + port}},
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDirectRig(t *testing.T) (*rig, sdk.Pool) {
	t.Helper()
	witness := startWitness(t, 1, "127.0.0.1")
	r := newRig(t)
	r.route.Protocol = sdk.ProtocolTCP
	r.apply(witness)
	return r, witness
}

// askWitness returns the revision that answers, and whether its peer is the client itself.
func askWitness(c net.Conn, word string) string {
	var name string
	var peer int
	fmt.Fprintln(c, word)
	if _, err := fmt.Fscanln(c, &name, &peer); err != nil {
		return "ended"
	}

	if peer == c.LocalAddr().(*net.TCPAddr).Port {
		return name + " direct"
	}
	return name + " by proxy"
}

func (r *rig) wantAnswer(c net.Conn, want string) {
	r.t.Helper()
	if got := askWitness(c, "who"); got != want {
		r.t.Fatalf("the connection is %q, want %q", got, want)
	}
}

func (r *rig) wantNew(want string) net.Conn {
	r.t.Helper()
	c, _ := r.dial()
	r.wantAnswer(c, want)
	return c
}

func (r *rig) awaitReset(c net.Conn) {
	r.t.Helper()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		r.t.Fatalf("the connection has ended with %v, want a reset", err)
	}
}

func (r *rig) wantDraining(connections int) {
	r.t.Helper()
	if got := r.observe().Draining; len(got) != 1 || got[0].InFlight != connections {
		r.t.Fatalf("%+v drains, want %d connections", got, connections)
	}
}

func TestDirectConnectionsAreCountedAndDrained(t *testing.T) {
	r, _ := newDirectRig(t)
	first := r.wantNew("1 direct")
	if e := r.endpoint(); e.InFlight != 1 || e.Requests != 1 {
		t.Errorf("after one connection the endpoint is %+v", e)
	}
	sockets, err := exec.Command("ss", "-Hton", "src", r.route.Listen).Output()
	if !strings.Contains(string(sockets), "keepalive") {
		t.Errorf("a dead client would not be noticed: %s %v", sockets, err)
	}

	unobserved := r.wantNew("1 direct")
	r.apply(startWitness(t, 2, "::ffff:127.0.0.1"))
	r.wantNew("2 direct")
	r.wantDraining(2)
	r.wantAnswer(first, "1 direct")

	succeed(t, errors.Join(first.Close(), unobserved.Close()))
	waittest.Until(t, "the end of the drain", func() bool { return len(r.observe().Draining) == 0 })
	if e := r.endpoint(); e.InFlight != 1 || e.Requests != 1 {
		t.Errorf("the new endpoint is %+v", e)
	}
}

func TestDrainEndsOnlyItsDirectConnections(t *testing.T) {
	next := startWitness(t, 2, "::ffff:127.0.0.1")
	for _, event := range []string{"removed", "warm", "removed upgrade", "warm upgrade", "warm restart"} {
		t.Run(event, func(t *testing.T) {
			r, previous := newDirectRig(t)
			old := r.wantNew("1 direct")
			r.route.Drain, previous.Weight = 200*time.Millisecond, 0
			if strings.HasPrefix(event, "warm") {
				r.apply(next, previous)
			} else {
				r.apply(next)
			}
			current := r.wantNew("2 direct")

			if strings.HasSuffix(event, "restart") {
				shut(t, r.driver)
			}
			if strings.Contains(event, " ") {
				r.upgrade()
			}
			r.awaitReset(old)
			r.wantAnswer(current, "2 direct")

			succeed(t, r.driver.Remove(t.Context(), r.route.ID, r.route.Generation+1, time.Millisecond))
			r.awaitReset(current)
			if c, err := net.Dial("tcp", r.route.Listen); err == nil {
				t.Errorf("the removed route is %q", askWitness(c, "who"))
			}
		})
	}
}

func TestDirectConnectionsOutliveTheProxy(t *testing.T) {
	r, _ := newDirectRig(t)
	c := r.wantNew("1 direct")
	shut(t, r.driver)
	r.wantAnswer(c, "1 direct")

	r.upgrade()
	r.wantNew("1 direct")
	_, exited := r.upgrade()
	if e := r.endpoint(); e.InFlight != 2 {
		t.Errorf("after a restart and an upgrade the endpoint is %+v", e)
	}
	<-exited

	r.apply()
	r.upgrade()
	r.wantDraining(2)
}

func TestProxyKeepsConnectionsThatNeedIt(t *testing.T) {
	foreign := startWitness(t, 2, "127.0.0.1")
	for name, c := range map[string]struct {
		change func(*rig, *sdk.Pool)
		config string
		want   string
	}{
		"no direct port": {change: func(_ *rig, p *sdk.Pool) { p.Direct = false }, want: "1 by proxy"},
		"another node":   {change: func(_ *rig, p *sdk.Pool) { p.Preferred = nil }, want: "1 by proxy"},
		"no weight":      {change: func(_ *rig, p *sdk.Pool) { p.Weight = 0 }, want: "ended"},
		"a limit":        {config: `{"max_connections": 8}`, want: "1 by proxy"},
		"a balancer":     {config: `{"proxy_protocol_from": ["192.0.2.0/24"]}`, want: "1 by proxy"},
		"allow": {want: "ended", change: func(r *rig, _ *sdk.Pool) {
			r.route.Filters = &sdk.Filters{Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		}},
		"another program has the port": {want: "2 by proxy", change: func(_ *rig, p *sdk.Pool) {
			p.Endpoints = []sdk.Endpoint{{ID: p.Preferred[0], Address: foreign.Endpoints[0].Address}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, witness := newDirectRig(t)
			r.wantNew("1 direct")
			if c.change != nil {
				c.change(r, &witness)
				r.apply(witness)
			} else {
				request := configure(r.dir)
				request.Config = []byte(c.config)
				succeed(t, r.driver.Configure(t.Context(), request))
			}
			r.wantNew(c.want)
		})
	}
}

func TestDirectRouteHoldsAndShares(t *testing.T) {
	r, previous := newDirectRig(t)
	next := startWitness(t, 2, "127.0.0.1")
	r.apply(previous, next)
	r.wantNew("1 by proxy")
	r.wantNew("2 by proxy")

	r.apply(previous)
	succeed(t, r.driver.Hold(t.Context(), r.route.ID, sdk.HoldLimits{Timeout: parsePatience}))
	held, _ := r.dial()
	waittest.Until(t, "the connection waits", func() bool { return r.observe().Held == 1 })

	r.apply(next)
	succeed(t, r.driver.Release(t.Context(), r.route.ID))
	r.wantAnswer(held, "2 by proxy")
	r.wantNew("2 direct")
}

func TestOthersServeWhileTheDirectPortIsClosed(t *testing.T) {
	r, witness := newDirectRig(t)
	witness.Endpoints = append(witness.Endpoints, startWitness(t, 2, "127.0.0.1").Endpoints...)
	r.apply(witness)

	control := r.wantNew("1 direct")
	askWitness(control, "close")
	r.wantNew("2 by proxy")

	askWitness(control, "listen")
	waittest.Until(t, "the new socket gets connections", func() bool {
		c, _ := r.dial()
		return askWitness(c, "who") == "1 direct"
	})
}

func TestDirectRouteOpensNoOtherAddress(t *testing.T) {
	r, _ := newDirectRig(t)
	r.wantNew("1 direct")

	at := netip.MustParseAddrPort(r.route.Listen)
	if c, err := net.Dial("tcp", netip.AddrPortFrom(at.Addr().Next(), at.Port()).String()); err == nil {
		t.Errorf("the address after %s is %q", at, askWitness(c, "who"))
	}
}
