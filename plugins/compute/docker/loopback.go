package docker

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// loopbackPorts returns the names of the ports at which the container of a process listens only on its own loopback
// interface, sorted.
func loopbackPorts(pid int, ports map[string]int) (names []string) {
	inner, outer := map[int]bool{}, map[int]bool{}
	for _, at := range listenersOf(pid) {
		if at.Addr().IsLoopback() {
			inner[int(at.Port())] = true
		} else {
			outer[int(at.Port())] = true
		}
	}

	for name, number := range ports {
		if inner[number] && !outer[number] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// listenersOf returns the listening TCP sockets in the network namespace of a process.
func listenersOf(pid int) (listeners []netip.AddrPort) {
	const local, state, listening = 1, 3, "0A"
	for _, file := range []string{"tcp", "tcp6"} {
		table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, file)) // it may have ended, or lack IPv6
		for line := range strings.Lines(string(table)) {
			fields := strings.Fields(line)
			if len(fields) <= state || fields[state] != listening {
				continue
			}

			raw, err := hex.DecodeString(strings.Replace(fields[local], ":", "", 1))
			if err != nil {
				continue
			}
			for i := 0; i+4 < len(raw); i += 4 { // words in the byte order of the machine
				binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
			}
			host, _ := netip.AddrFromSlice(raw[:len(raw)-2])
			listeners = append(listeners, netip.AddrPortFrom(host.Unmap(), binary.BigEndian.Uint16(raw[len(raw)-2:])))
		}
	}
	return listeners
}
