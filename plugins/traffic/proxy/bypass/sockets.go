package bypass

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Sets of TCP states, and the attribute INET_DIAG_CGROUP_ID.
const (
	listening = 1 << unix.BPF_TCP_LISTEN
	connected = 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | finishing
	finishing = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2

	cgroupAttribute = 21
)

// The structures of sock_diag(7).
type (
	diagID struct {
		LocalPort, RemotePort [2]byte
		LocalIP, RemoteIP     [16]byte
		Interface             uint32
		Cookie                uint64 // no other socket ever has it
	}
	diagRequest struct {
		Family, Protocol, _, _ uint8
		States                 uint32
		ID                     diagID
	}
	diagAnswer struct {
		Family, State, _, _ uint8
		ID                  diagID
		_, _, _, _, Inode   uint32
	}
)

// socket is a TCP socket of any program.
type socket struct {
	diagAnswer
	cgroup uint64 // a connection has that of its listener; 0 during the handshake
}

func (s *socket) localIP() netip.Addr {
	if s.Family == unix.AF_INET {
		return netip.AddrFrom4([4]byte(s.ID.LocalIP[:4]))
	}
	return netip.AddrFrom16(s.ID.LocalIP).Unmap()
}

// isClosed reports whether the program has closed the connection, and the kernel only sends the rest.
func (s *socket) isClosed() bool { return 1<<uint32(s.State)&uint32(finishing) != 0 && s.Inode == 0 }

// reset ends a connection for its program and its client. One that has ended already is no error.
func (s *socket) reset() error {
	_, err := askKernel(unix.SOCK_DESTROY, netlink.Acknowledge, diagRequest{Family: s.Family, ID: s.ID})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) {
		return nil
	}
	return err
}

// listSockets returns the sockets with a local port that are in one of some states.
func listSockets(family uint8, port uint16, states uint32) ([]socket, error) {
	request := diagRequest{Family: family, States: states}
	binary.BigEndian.PutUint16(request.ID.LocalPort[:], port)
	messages, err := askKernel(unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, request)

	sockets := make([]socket, len(messages))
	for i, m := range messages {
		err = errors.Join(err, sockets[i].decode(m.Data))
	}
	if err != nil {
		return nil, fmt.Errorf("list the sockets at port %d: %w", port, err)
	}
	return sockets, nil
}

func (s *socket) decode(data []byte) error {
	n, err := binary.Decode(data, binary.NativeEndian, &s.diagAnswer)
	if err != nil {
		return err
	}
	attributes, err := netlink.NewAttributeDecoder(data[n:])
	if err != nil {
		return err
	}

	for attributes.Next() {
		if attributes.Type() == cgroupAttribute {
			s.cgroup = attributes.Uint64()
		}
	}
	return attributes.Err()
}

func askKernel(kind netlink.HeaderType, flags netlink.HeaderFlags, request diagRequest) ([]netlink.Message, error) {
	request.Protocol = unix.IPPROTO_TCP
	data, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return nil, err
	}

	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the answer is complete
	return conn.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data})
}
