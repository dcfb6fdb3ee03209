package mesh_test

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/mesh"
)

// Unsent data is discarded when the connection of a request ends.
func TestRequestsEndWithTheirConnection(t *testing.T) {
	a, n := newAuthority(t), &network{t: t}
	n.start("n1", a.issue("n1", nil), mesh.Limits{}, func(m *mesh.Mesh) {
		m.Protocol(mesh.Propose)
		m.Protocol(mesh.Raft)
	})
	two := n.start("n2", a.issue("n2", nil), mesh.Limits{}, nil)
	for protocol, want := range map[string]int32{mesh.RPC: 1, mesh.Propose: 1, mesh.Raft: 0} {
		conn, err := two.Dial(t.Context(), "n1", protocol)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := conn.NetConn().(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var linger int
		if err := raw.Control(func(fd uintptr) {
			linger, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_LINGER)
		}); err != nil {
			t.Fatal(err)
		}
		if err != nil || linger != int(want) {
			t.Errorf("%s: SO_LINGER is %d, want %d: %v", protocol, linger, want, err)
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
}
