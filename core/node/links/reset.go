package links

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
)

// A dead machine ends no connection, and no proxy is in the way to a direct port. A client that waits for an answer
// sends nothing, so it would wait for ever. The kernel can abort its socket, as `ss --kill` does.

// silenceLimit is how long the direct port of a node that is down may take to accept a connection.
const silenceLimit = 4 * time.Second

// callersEvery is how often a node looks for connections from dead machines.
const callersEvery = 10 * time.Second

// resetLostCalls ends the connections of direct ports to and from dead machines, until ctx ends.
func (l *Links) resetLostCalls(ctx context.Context) {
	tick := pulse.NewTicker(lookEvery)
	defer tick.Stop()
	var callersChecked time.Time
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}

		if time.Since(callersChecked) >= callersEvery {
			callersChecked = time.Now()
			l.resetLostCallers(ctx)
		}

		// A node is also down if only its instard has stopped. Then its instances go on serving.
		for _, to := range l.calledAtDownNodes() {
			if !isSilent(ctx, to) {
				continue
			}
			if err := resetCalls(map[netip.AddrPort]bool{to: true}); err != nil {
				l.cfg.Logger.Debug("connections to a dead node may stay open", "address", to, "error", err)
			}
		}
	}
}

// resetLostCallers ends the connections that dead machines have to the direct ports of this node. A server keeps such
// a connection for hours, and with it the locks of its client.
func (l *Links) resetLostCallers(ctx context.Context) {
	ports := l.guardedPorts()
	if len(ports) == 0 {
		return
	}

	view := l.cfg.State.View()
	for name, status := range state.NodeStatuses.All(view) {
		if status.State != core.NodeDown || name == l.cfg.Node {
			continue
		}

		ip, err := OwnIP(view, name)
		port, hasPort := clusterPort(view, name)
		if err != nil || !hasPort || !isSilent(ctx, netip.AddrPortFrom(ip, port)) {
			continue
		}

		node, _ := state.Nodes.Get(view, name)
		source, _ := netip.ParseAddr(node.Direct.Source) // without one, no flow matches it
		if err := resetCallers([]netip.Addr{ip, source}, ports); err != nil {
			l.cfg.Logger.Debug("connections from a dead node may stay open", "node", name, "error", err)
		}
	}
}

// clusterPort returns the port at which every firewall must let the members reach a node.
func clusterPort(view *state.View, node string) (uint16, bool) {
	member, _ := state.Members.Get(view, node)
	_, text, _ := net.SplitHostPort(member.Address) // an invalid address has no port
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err == nil
}

func (l *Links) guardedPorts() map[netip.AddrPort]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ports := map[netip.AddrPort]bool{}
	if d := directOf(l.saved); d != nil {
		for number, g := range d.Guards {
			ports[netip.AddrPortFrom(g.IP, number)] = true
		}
	}
	return ports
}

// resetCallers ends the connections from some machines to some direct ports.
func resetCallers(callers []netip.Addr, ports map[netip.AddrPort]bool) error {
	var accepted []flow // as the server sees them
	err := forgetFlows(func(f flow) bool {
		if f.isUDP || !slices.Contains(callers, f.caller.Addr()) || !ports[netip.AddrPortFrom(f.called, f.calledPort)] {
			return false
		}
		accepted = append(accepted, flow{caller: f.reached, called: f.caller.Addr(), calledPort: f.caller.Port()})
		return true
	})
	if len(accepted) == 0 {
		return err
	}
	return errors.Join(err, abortSockets(accepted), inContainers(func() error { return abortSockets(accepted) }))
}

func (l *Links) calledAtDownNodes() (addresses []netip.AddrPort) {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	view := l.cfg.State.View()
	for to, id := range l.table.called {
		inst, _ := state.Instances.Get(view, id)
		if status, _ := state.NodeStatuses.Get(view, inst.Node); status.State == core.NodeDown {
			addresses = append(addresses, to)
		}
	}
	return addresses
}

// isSilent reports whether the machine at an address neither accepts nor refuses a connection.
func isSilent(ctx context.Context, to netip.AddrPort) bool {
	conn, err := (&net.Dialer{Timeout: silenceLimit}).DialContext(ctx, "tcp4", to.String())
	if err == nil {
		_ = conn.Close() // nothing was sent
		return false
	}
	return os.IsTimeout(err) || errors.Is(err, unix.EHOSTUNREACH)
}

// resetCalls ends the connections that names have led to some addresses.
func resetCalls(ended map[netip.AddrPort]bool) error {
	var own, bridged []flow
	err := forgetFlows(func(f flow) bool {
		switch {
		case !ended[f.reached]:
			return false
		case routedNames.Contains(f.called):
			own = append(own, f)
		case bridgeNames.Contains(f.called):
			bridged = append(bridged, f)
		default:
			return false
		}
		return true
	})

	err = errors.Join(err, abortSockets(own))
	if len(bridged) > 0 {
		err = errors.Join(err, inContainers(func() error { return abortSockets(bridged) }))
	}
	return err
}

// Where struct inet_diag_req_v2 and inet_diag_msg of linux/inet_diag.h have their fields.
const (
	requestID, requestSize          = 8, 56
	answerState, answerID           = 1, 4
	idSource, idDestination         = 4, 20
	idCookie, idSize, isEstablished = 40, 48, 1
)

// abortSockets aborts the established connections of flows, as far as they are in the network of this thread.
func abortSockets(flows []flow) (err error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Close(socket)) }()

	for _, f := range flows {
		request := make([]byte, requestSize)
		request[0], request[1] = unix.AF_INET, unix.IPPROTO_TCP
		id := request[requestID:]
		binary.BigEndian.PutUint16(id, f.caller.Port())
		binary.BigEndian.PutUint16(id[2:], f.calledPort)
		copy(id[idSource:], f.caller.Addr().AsSlice())
		copy(id[idDestination:], f.called.AsSlice())
		binary.NativeEndian.PutUint64(id[idCookie:], ^uint64(0)) // any

		// Look first: without such a connection, the kernel would take a listener at that port.
		isOpen := false
		err := askKernel(socket, unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_ACK, request, func(answer []byte) {
			isOpen = answer[answerState] == isEstablished
			copy(id[idCookie:], answer[answerID+idCookie:answerID+idSize])
		})
		if err == nil && isOpen {
			_ = askKernel(socket, unix.SOCK_DESTROY, unix.NLM_F_ACK, request, func([]byte) {}) // not each kernel can
		}
	}
	return nil
}

// inContainers calls a function in each network namespace that has a cable to that of this node.
func inContainers(do func() error) (err error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Close(socket)) }()

	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net") // the pattern is valid
	isSeen := map[string]bool{}
	for _, path := range paths {
		name, _ := os.Readlink(path)
		if isSeen[name] {
			continue
		}
		namespace, openErr := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if openErr != nil { // the process has ended
			continue
		}

		isSeen[name] = true
		if isPeer(socket, namespace) {
			err = errors.Join(err, inNamespace(namespace, do))
		}
		err = errors.Join(err, unix.Close(namespace))
	}
	return err
}

// isPeer reports whether a namespace has an id in that of a socket. It gets one with the end of a veth pair.
func isPeer(socket, namespace int) (hasID bool) {
	const header = 4 // struct rtgenmsg, aligned
	request := binary.NativeEndian.AppendUint16(make([]byte, header), unix.SizeofRtAttr+4)
	request = binary.NativeEndian.AppendUint16(request, unix.NETNSA_FD)
	request = binary.NativeEndian.AppendUint32(request, uint32(namespace))

	err := askKernel(socket, unix.RTM_GETNSID, unix.NLM_F_ACK, request, func(answer []byte) {
		id := attribute(answer[header:], unix.NETNSA_NSID)
		hasID = len(id) == 4 && int32(binary.NativeEndian.Uint32(id)) >= 0
	})
	return err == nil && hasID
}

func inNamespace(namespace int, do func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, so nothing else runs in the namespace
		if unix.Gettid() == os.Getpid() {
			// The main thread cannot end, and /proc/self shows its network. While it is locked, Go takes another.
			defer runtime.UnlockOSThread()
			result <- inNamespace(namespace, do)
			return
		}

		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			result <- err
			return
		}
		result <- do()
	}()
	return <-result
}
