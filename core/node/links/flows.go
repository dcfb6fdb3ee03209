package links

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// The kernel translates all packets of a flow like its first one. A client that keeps sending UDP from one socket, as
// for statsd or syslog, would therefore stay with an instance that has ended.

// Messages and attributes of linux/netfilter/nfnetlink_conntrack.h.
const (
	flowGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	flowDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	flowOriginal, flowReply        = 1, 2
	tupleIP, tupleProtocol         = 1, 2
	ipSource, ipDestination        = 1, 2
	protocolNumber, protocolSource = 1, 2
	protocolDestination            = 3
)

// flow is a connection that the kernel tracks.
type flow struct {
	isUDP      bool
	caller     netip.AddrPort
	called     netip.Addr
	calledPort uint16
	reached    netip.AddrPort // after the translation
}

func parseFlow(attributes []byte) (f flow) {
	protocol := attribute(attributes, flowOriginal, tupleProtocol, protocolNumber)
	f.isUDP = len(protocol) == 1 && protocol[0] == unix.IPPROTO_UDP
	f.called, _ = netip.AddrFromSlice(attribute(attributes, flowOriginal, tupleIP, ipDestination))

	f.calledPort = flowPort(attributes, flowOriginal, protocolDestination)
	f.caller, f.reached = flowSource(attributes, flowOriginal), flowSource(attributes, flowReply)
	return f
}

func flowSource(attributes []byte, direction uint16) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(attribute(attributes, direction, tupleIP, ipSource))
	return netip.AddrPortFrom(ip, flowPort(attributes, direction, protocolSource))
}

func flowPort(attributes []byte, direction, end uint16) uint16 {
	if port := attribute(attributes, direction, tupleProtocol, end); len(port) == 2 {
		return binary.BigEndian.Uint16(port)
	}
	return 0
}

// forgetFormerSiblings deletes the UDP flows to the addresses of names that do not lead to the current siblings.
func forgetFormerSiblings(siblings map[netip.Addr]netip.Addr) error {
	return forgetFlows(func(f flow) bool {
		current, isName := siblings[f.called]
		return f.isUDP && isName && f.reached.Addr() != current
	})
}

func forgetFlows(isStale func(flow) bool) (err error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Close(socket)) }()

	var stale []string
	err = askNetfilter(socket, flowGet, unix.NLM_F_DUMP, "", func(flow []byte) {
		if isStale(parseFlow(flow)) {
			stale = append(stale, string(flow))
		}
	})
	if err != nil {
		return err
	}

	for _, flow := range stale {
		err := askNetfilter(socket, flowDelete, unix.NLM_F_ACK, flow, func([]byte) {})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// askNetfilter sends a request about IPv4, and calls each with the attributes of each answer.
func askNetfilter(socket int, kind, flags uint16, attributes string, each func([]byte)) error {
	family := []byte{unix.AF_INET, unix.NFNETLINK_V0, 0, 0}
	return askKernel(socket, kind, flags, append(family, attributes...), func(answer []byte) {
		each(answer[len(family):])
	})
}

// askKernel sends a request of netlink, and calls each with each answer.
func askKernel(socket int, kind, flags uint16, body []byte, each func([]byte)) error {
	request, err := binary.Append(nil, binary.NativeEndian, unix.NlMsghdr{
		Len: uint32(unix.SizeofNlMsghdr + len(body)), Type: kind, Flags: unix.NLM_F_REQUEST | flags,
	})
	if err != nil {
		return err
	}
	if _, err := unix.Write(socket, append(request, body...)); err != nil {
		return err
	}

	for buffer := make([]byte, 64<<10); ; {
		n, err := unix.Read(socket, buffer)
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return err
		}

		for _, m := range messages {
			if m.Header.Type != unix.NLMSG_DONE && m.Header.Type != unix.NLMSG_ERROR {
				each(m.Data)
				continue
			}
			if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
				return unix.Errno(-code)
			}
			return nil
		}
	}
}

// attribute returns the value of a nested attribute; nil if there is none.
func attribute(list []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return list
	}

	for len(list) >= unix.SizeofNlAttr {
		size := int(binary.NativeEndian.Uint16(list))
		if size < unix.SizeofNlAttr || size > len(list) {
			break
		}
		if binary.NativeEndian.Uint16(list[2:])&^unix.NLA_F_NESTED == path[0] {
			return attribute(list[unix.SizeofNlAttr:size], path[1:]...)
		}
		aligned := (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		list = list[min(aligned, len(list)):]
	}
	return nil
}
