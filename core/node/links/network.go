package links

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// lookupTimeout limits the lookup of the name that a node advertises.
const lookupTimeout = 2 * time.Second

// FindNetwork returns what a node must publish for direct ports. What it cannot find out now stays as published.
func FindNetwork(ctx context.Context, view *state.View, node string, isAlone bool) core.DirectNetwork {
	if err := CanWriteTable(); err != nil {
		return core.DirectNetwork{Lack: err.Error()}
	}
	if isAlone {
		return core.DirectNetwork{IP: "127.0.0.1"}
	}

	published, _ := state.Nodes.Get(view, node)
	member, _ := state.Members.Get(view, node)
	host, _, _ := net.SplitHostPort(member.Address) // empty until the node has joined
	if host == "" {
		return published.Direct
	}

	found := core.DirectNetwork{IP: lookUpOwn(ctx, host, published.Direct.IP), Source: published.Direct.Source}
	if found.IP == "" {
		found.IP = published.Direct.IP
		found.Lack = fmt.Sprintf("it advertises %s, which is not an IPv4 address of its own interfaces", host)
		return found
	}

	// A proxy does not choose its source, and the kernel prefers the first address of an interface.
	switch source := sourceFor(view, node); source {
	case "":
	case found.IP:
		found.Source = ""
	default:
		found.Source = source
	}
	return found
}

// lookUpOwn returns the IPv4 address of a host that this machine has; empty: it has none.
func lookUpOwn(ctx context.Context, host, known string) string {
	isName := net.ParseIP(host) == nil
	if isName && known != "" && checkLocal(known) == nil {
		return known
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip4", host) // the caller names the host
	for _, address := range addresses {
		// Debian gives the machine's own name 127.0.1.1, which other nodes do not reach.
		isHidden := isName && host != "localhost" && address.IsLoopback()
		if !isHidden && checkLocal(address.String()) == nil {
			return address.String()
		}
	}
	return ""
}

// sourceFor returns the source of connections to another member; empty: unknown. It sends nothing.
func sourceFor(view *state.View, own string) string {
	for name, node := range state.Nodes.All(view) {
		ip := net.ParseIP(node.Direct.IP)
		if name == own || !ip.IsGlobalUnicast() || state.IsRemoved(view, name) {
			continue
		}

		conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: ip, Port: FirstDirectPort})
		if err != nil {
			return ""
		}
		_ = conn.Close() // it has no data
		return conn.LocalAddr().(*net.UDPAddr).IP.String()
	}
	return ""
}

// OwnIP returns the address at which a node has its direct ports.
func OwnIP(view *state.View, name string) (netip.Addr, error) {
	node, _ := state.Nodes.Get(view, name)
	if node.Direct.Lack != "" {
		return netip.Addr{}, sdk.Unavailable(0, "direct ports do not work on node %s: %s", name, node.Direct.Lack)
	}

	ip, err := netip.ParseAddr(node.Direct.IP)
	if err != nil {
		return ip, sdk.Unavailable(0, "node %s has not published its address yet", name)
	}
	return ip, nil
}

// memberIPs returns the addresses from which the nodes of the cluster connect, sorted.
func memberIPs(view *state.View) (ips []string) {
	for name, node := range state.Nodes.All(view) {
		for _, ip := range []string{node.Direct.IP, node.Direct.Source} {
			if isIPv4(ip) && !state.IsRemoved(view, name) {
				ips = append(ips, ip)
			}
		}
	}
	return union(ips)
}

// addNamesRoute gives routedNames a route, so that calls reach the table also on a machine without a default route.
func addNamesRoute() error {
	err := changeNamesRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_EXCL)
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a route for %s: %w", routedNames, err)
	}
	return nil
}

func deleteNamesRoute() error {
	if err := changeNamesRoute(unix.RTM_DELROUTE, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("delete the route for %s: %w", routedNames, err)
	}
	return nil
}

func changeNamesRoute(kind, flags uint16) (err error) {
	const loopbackIndex, attributeSize = 1, unix.SizeofRtAttr + 4
	request, err := binary.Append(nil, binary.NativeEndian, struct {
		Route       unix.RtMsg
		Destination unix.RtAttr
		Network     [4]byte
		Interface   unix.RtAttr
		Index       uint32
	}{
		unix.RtMsg{
			Family: unix.AF_INET, Dst_len: uint8(routedNames.Bits()), Table: unix.RT_TABLE_MAIN,
			Protocol: unix.RTPROT_STATIC, Scope: unix.RT_SCOPE_UNIVERSE, Type: unix.RTN_UNICAST,
		},
		unix.RtAttr{Len: attributeSize, Type: unix.RTA_DST},
		routedNames.Addr().As4(),
		unix.RtAttr{Len: attributeSize, Type: unix.RTA_OIF},
		loopbackIndex,
	})
	if err != nil {
		return err
	}

	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Close(socket)) }()
	return askKernel(socket, kind, flags|unix.NLM_F_ACK, request, func([]byte) {})
}
