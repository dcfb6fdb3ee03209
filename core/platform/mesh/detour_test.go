package mesh_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// triangle is three members. While its link is broken, n1 has an address of n3 at which nothing answers.
type triangle struct {
	*network
	authority  *authority
	ofOne      *credentials
	one, three *mesh.Mesh
	isBroken   atomic.Bool
}

var carriedProtocols = []string{mesh.Raft, mesh.Propose, mesh.Volume}

// newTriangle breaks the link. The wrong address either accepts connections and is silent, or refuses them.
func newTriangle(t *testing.T, refuses bool) *triangle {
	wrong, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = wrong.Close() })
	address := wrong.Addr().String()
	if refuses {
		address = need.ClosedPort(t)
	}

	g := &triangle{network: &network{t: t}, authority: newAuthority(t)}
	g.isBroken.Store(true)
	g.misleads = func(from, to string) (string, bool) {
		return address, from == "n1" && to == "n3" && g.isBroken.Load()
	}
	g.ofOne = g.authority.issue("n1", nil)
	g.one = g.start("n1", g.ofOne, mesh.Limits{Handshake: limit, Settle: 100 * time.Millisecond}, nil)
	g.start("n2", g.authority.issue("n2", nil), mesh.Limits{Handshake: 2 * limit}, nil)
	g.three = g.start("n3", g.authority.issue("n3", nil), mesh.Limits{Handshake: 2 * limit}, func(m *mesh.Mesh) {
		for _, protocol := range carriedProtocols {
			m.Protocol(protocol)
		}
	})
	return g
}

// connect returns both ends of a connection from n1 to n3.
func (g *triangle) connect(protocol string) (caller, target *mesh.Conn) {
	g.t.Helper()
	waittest.For(g.t, "n1 reaches n3", func() (err error) {
		caller, err = g.one.Dial(g.t.Context(), "n3", protocol)
		return err
	})
	accepted, err := g.three.Protocol(protocol).Accept()
	if err != nil {
		g.t.Fatal(err)
	}
	return caller, accepted.(*mesh.Conn)
}

func TestDetourCarriesEachProtocol(t *testing.T) {
	t.Parallel()
	g := newTriangle(t, false)
	sent := make([]byte, 1<<20)
	rand.Read(sent)
	for _, protocol := range carriedProtocols {
		caller, target := g.connect(protocol)
		if caller.Peer.Node != "n3" || target.Peer.Node != "n1" {
			t.Errorf("%s: the ends see %s and %s", protocol, caller.Peer.Node, target.Peer.Node)
		}

		go func() {
			_, _ = target.Write(sent) // the reader notices a failure
			_ = target.Close()
		}()
		if got, err := io.ReadAll(caller); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%s: %d of %d bytes have arrived: %v", protocol, len(got), len(sent), err)
		}
	}
}

func TestDetourLastsUntilTheLinkWorks(t *testing.T) {
	t.Parallel()
	g := newTriangle(t, true)
	if _, err := g.one.Dial(t.Context(), "n3", mesh.Raft); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a refusal must reach the caller at once, but it gets %v", err)
	}
	caller, _ := g.connect(mesh.Raft)
	waittest.Until(t, "the detour is reported", func() bool { return g.one.Detours()["n3"].Carrier == "n2" })

	g.isBroken.Store(false)
	waittest.Until(t, "the detour has ended", func() bool { return len(g.one.Detours()) == 0 && g.one.IsDirect("n3") })
	if !broken(t, caller) {
		t.Error("Raft still depends on the carrier")
	}
}

func TestCarrierServesOnlyMembers(t *testing.T) {
	t.Parallel()
	g := newTriangle(t, true)
	outside, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = outside.Close() }()

	// The carrier would wait for the target to speak. So only a refusal closes the connection.
	for _, header := range []string{
		outside.Addr().String() + " " + mesh.RPC, "n4 " + mesh.RPC, "n1 " + mesh.RPC, "n2 " + mesh.RPC,
		"n3 " + mesh.Join, "n3 instar-detour/1", "",
	} {
		conn, err := g.one.Dial(t.Context(), "n2", "instar-detour/1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(append([]byte{byte(len(header))}, header...)); err != nil {
			t.Fatal(err)
		}
		if !broken(t, conn) {
			t.Errorf("the carrier accepts %q", header)
		}
	}

	caller, _ := g.connect(mesh.Raft)
	g.authority.revoke(g.ofOne)
	g.three.Recheck()
	if !broken(t, caller) {
		t.Error("a revoked member keeps its connection")
	}
	if _, err := g.one.Dial(t.Context(), "n3", mesh.Raft); err == nil {
		t.Error("a revoked member is carried")
	}
}

// A request that its caller has given up must not arrive later.
func TestCarrierPassesOnAReset(t *testing.T) {
	t.Parallel()
	caller, target := newTriangle(t, true).connect(mesh.Propose)
	if err := caller.NetConn().Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := target.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the target reads %v", err)
	}
}
