// Package subnet reads the IP addresses of this machine, and asks its neighbours for theirs.
package subnet

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// answerLimit is how long a neighbour may take to answer. The kernel asks again after a second.
const answerLimit = 1200 * time.Millisecond

// all returns the addresses of this machine, without those for loopback and link-local ones.
func all() []netip.Prefix {
	addresses, _ := net.InterfaceAddrs() // a machine that cannot list them takes no part
	var out []netip.Prefix
	for _, address := range addresses {
		prefix, err := netip.ParsePrefix(address.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() {
			out = append(out, prefix)
		}
	}
	return out
}

// Own returns the lasting addresses of this machine that have a subnet: "10.0.0.1/24". Of several in one subnet it
// returns the first, because the others may float.
func Own() []string {
	var out []string
	seen, temporary := map[netip.Prefix]bool{}, temporaryIPs()
	for _, prefix := range all() {
		if !prefix.IsSingleIP() && !temporary[prefix.Addr()] && !seen[prefix.Masked()] {
			seen[prefix.Masked()] = true
			out = append(out, prefix.String())
		}
	}
	slices.Sort(out)
	return out
}

// temporaryIPs returns the IPv6 addresses that the kernel replaces regularly, for privacy.
func temporaryIPs() map[netip.Addr]bool {
	table, _ := os.ReadFile("/proc/net/if_inet6") // a kernel without IPv6 has none
	out := map[netip.Addr]bool{}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		raw, _ := hex.DecodeString(fields[0])
		ip, _ := netip.AddrFromSlice(raw)
		flags, _ := strconv.ParseUint(fields[4], 16, 32)
		out[ip] = flags&unix.IFA_F_TEMPORARY != 0
	}
	return out
}

// Floating returns the IPs of this machine that have no subnet. The floating addresses that it holds are among them.
func Floating() []string {
	var out []string
	for _, prefix := range all() {
		if prefix.IsSingleIP() {
			out = append(out, prefix.Addr().String())
		}
	}
	return out
}

// Has reports whether an interface of this machine has an IP.
func Has(ip netip.Addr) bool {
	return slices.ContainsFunc(all(), func(p netip.Prefix) bool { return p.Addr() == ip })
}

// Contains reports whether one subnet of this machine has all the IPs.
func Contains(ips ...netip.Addr) bool {
	return slices.ContainsFunc(all(), func(p netip.Prefix) bool {
		return !p.IsSingleIP() && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !p.Contains(ip) })
	})
}

// Neighbour returns the hardware address of the machine that has an IP; empty: none answers. It uses ARP or neighbour
// discovery, which a machine answers even if its firewall drops everything else. It needs root.
func Neighbour(ctx context.Context, ip netip.Addr) (string, error) {
	if !Contains(ip) {
		return "", fmt.Errorf("%s is in no subnet of this machine", ip)
	}
	if _, err := neighbours(ctx, "flush", ip); err != nil { // the kernel may remember a former owner
		return "", err
	}
	const discardPort = 9
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, discardPort)))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // no answer is expected
	if _, err := conn.Write([]byte{0}); err != nil {
		return "", err
	}
	const looks = 4
	for range looks {
		if err := retry.Pause(ctx, answerLimit/looks); err != nil {
			return "", err
		}
		entry, err := neighbours(ctx, "show", ip)
		_, rest, isKnown := strings.Cut(entry, " lladdr ")
		if isKnown || err != nil {
			hardware, _, _ := strings.Cut(rest, " ")
			return hardware, err
		}
	}
	return "", nil
}

func neighbours(ctx context.Context, verb string, ip netip.Addr) (string, error) {
	out, err := exec.CommandContext(ctx, "ip", "neighbour", verb, "to", ip.String()).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("ip neighbour %s (of the package iproute2): %w: %s", verb, err, bytes.TrimSpace(out))
	}
	return string(out), nil
}
