package lab

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Address6 is the IPv6 address of host i, after AddIPv6.
func (l *Lab) Address6(i int) string { return "fd00:177::" + strconv.Itoa(i) }

// AddIPv6 gives the hosts and the clients addresses in a subnet of IPv6. Cut does not affect them.
func (l *Lab) AddIPv6(ctx context.Context) error {
	for _, i := range l.all() {
		if err := ip(ctx, "-n", l.namespace(i), "addr", "add", l.Address6(i)+"/64", "dev", "eth0", "nodad"); err != nil {
			return err
		}
	}
	return nil
}

// DropVRRP lets a host drop the packets of keepalived until Heal, like a firewall that knows only TCP and UDP.
func (l *Lab) DropVRRP(ctx context.Context, i int) error {
	return l.nft(ctx, i, "add rule inet "+table+" in meta l4proto 112 drop")
}

// Holders returns the hosts that have an IP address on an interface.
func (l *Lab) Holders(address string) (hosts []int, err error) {
	for i := 1; i <= l.hosts && err == nil; i++ {
		var all []net.Addr
		if err := l.enter(i, func() { all, err = net.InterfaceAddrs() }); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), address+"/") }) {
			hosts = append(hosts, i)
		}
	}
	return hosts, err
}

// ProcessesOf returns the ids of the processes of a host that run a program.
func (l *Lab) ProcessesOf(ctx context.Context, i int, program string) ([]int, error) {
	pids, err := l.Processes(ctx, i)
	return slices.DeleteFunc(pids, func(pid int) bool {
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // it may have ended
		return filepath.Base(path) != program
	}), err
}
