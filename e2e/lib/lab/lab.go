// Package lab simulates several hosts on this machine. They are network namespaces that are connected by a switch,
// and links can be cut in one or both directions. It needs root, and Debian's iproute2 and nftables.
package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// network is the network of the hosts, which exists only in the namespaces. Host i has the address .i, and the
// clients have .254.
const (
	network = "10.177.0."
	clients = 254 // like the number of a host, so hosts have lower numbers
)

// table is the nftables table in the namespace of each host that drops the packets of a cut link.
const table = "lab"

// The chain through has the packets for containers.
const addTable = "add table inet " + table +
	"; add chain inet " + table + " in { type filter hook input priority 0; }" +
	"; add chain inet " + table + " through { type filter hook forward priority 0; }"

// serial distinguishes several labs in one process.
var serial atomic.Int64

// Lab is a set of hosts. Create it with New, and call Close at the end.
type Lab struct {
	prefix string
	hosts  int

	mu  sync.Mutex
	cut map[link]bool
}

// link is the connection from one host to another, in one direction.
type link struct{ from, to int }

// Clients is the number of the host on which WrapClient runs commands.
const Clients = clients

// New creates the hosts 1 to n, and one for clients. If there is an error, it removes everything.
func New(ctx context.Context, n int) (*Lab, error) {
	if n >= clients {
		return nil, fmt.Errorf("a lab can have at most %d hosts", clients-1)
	}
	l := &Lab{prefix: fmt.Sprintf("il%d-%d-", os.Getpid(), serial.Add(1)), hosts: n, cut: map[link]bool{}}
	if err := l.build(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("make network namespaces (this needs root): %w", err), l.Close())
	}
	return l, nil
}

func (l *Lab) build(ctx context.Context) error {
	steps := [][]string{
		{"netns", "add", l.prefix + "sw"},
		{"-n", l.prefix + "sw", "link", "add", "br0", "type", "bridge"},
		{"-n", l.prefix + "sw", "link", "set", "br0", "up"},
	}
	for _, i := range l.all() {
		name := l.namespace(i)
		steps = append(steps, []string{"netns", "add", name}, []string{"-n", name, "link", "set", "lo", "up"})
		steps = append(steps, l.interfaceSteps(i)...)
	}
	for _, args := range steps {
		if err := ip(ctx, args...); err != nil {
			return err
		}
	}
	for i := 1; i <= l.hosts; i++ {
		if err := l.nft(ctx, i, addTable); err != nil {
			return err
		}
	}
	return nil
}

// interfaceSteps returns the arguments of the calls of ip that connect a host.
func (l *Lab) interfaceSteps(i int) [][]string {
	name, port := l.namespace(i), "p"+strconv.Itoa(i)
	return [][]string{
		{"-n", l.prefix + "sw", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", name},
		{"-n", l.prefix + "sw", "link", "set", port, "master", "br0", "up"},
		{"-n", name, "addr", "add", l.Address(i) + "/24", "dev", "eth0"},
		{"-n", name, "link", "set", "eth0", "up"},
	}
}

// RenewInterface deletes the interface of a host and creates it again, like the restart of a VLAN.
func (l *Lab) RenewInterface(ctx context.Context, i int) error {
	for _, args := range append([][]string{{"-n", l.namespace(i), "link", "delete", "eth0"}}, l.interfaceSteps(i)...) {
		if err := ip(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// Adopt makes another network namespace the host i. The host must have no processes yet.
func (l *Lab) Adopt(ctx context.Context, i int, file string) error {
	if err := ip(ctx, "-n", l.namespace(i), "link", "delete", "eth0"); err != nil {
		return err
	}
	if err := unix.Unmount(l.file(i), unix.MNT_DETACH); err != nil {
		return err
	}
	if err := unix.Mount(file, l.file(i), "", unix.MS_BIND, ""); err != nil {
		return err
	}

	for _, args := range l.interfaceSteps(i) {
		if err := ip(ctx, args...); err != nil {
			return err
		}
	}
	return l.nft(ctx, i, addTable)
}

func (l *Lab) all() []int {
	out := []int{clients}
	for i := 1; i <= l.hosts; i++ {
		out = append(out, i)
	}
	return out
}

func (l *Lab) namespace(i int) string { return l.prefix + strconv.Itoa(i) }

// file returns the file of the network namespace of host i.
func (l *Lab) file(i int) string { return "/run/netns/" + l.namespace(i) }

// Switch is the name of the network namespace with the bridge br0, to which all hosts are connected.
func (l *Lab) Switch() string { return l.prefix + "sw" }

// Address is the IP address of host i.
func (l *Lab) Address(i int) string { return network + strconv.Itoa(i) }

// Wrap returns the command line that runs a command on host i. Its child processes also run there.
func (l *Lab) Wrap(i int, command []string) []string {
	return append([]string{"ip", "netns", "exec", l.namespace(i)}, command...)
}

// Enter is Wrap with the mounts of this process. Wrap hides the control groups, which freezes and guards need.
func (l *Lab) Enter(i int, command []string) []string {
	return append([]string{"nsenter", "--net=" + l.file(i)}, command...)
}

// WrapClient returns the command line that runs a command in the network of the clients.
func (l *Lab) WrapClient(command []string) []string { return l.Wrap(clients, command) }

// Cut drops packets from one host to another, but not in the other direction.
func (l *Lab) Cut(ctx context.Context, from, to int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut[link{from, to}] {
		return nil
	}
	const rules = "add rule inet %s in ip saddr %s drop; add rule inet %[1]s through ip saddr %[2]s drop"
	if err := l.nft(ctx, to, fmt.Sprintf(rules, table, l.Address(from))); err != nil {
		return err
	}
	l.cut[link{from, to}] = true
	return nil
}

// Part drops packets between two hosts in both directions.
func (l *Lab) Part(ctx context.Context, a, b int) error {
	return errors.Join(l.Cut(ctx, a, b), l.Cut(ctx, b, a))
}

// Isolate separates a host from all others, but not from the clients.
func (l *Lab) Isolate(ctx context.Context, i int) error {
	var errs []error
	for other := 1; other <= l.hosts; other++ {
		if other != i {
			errs = append(errs, l.Part(ctx, i, other))
		}
	}
	return errors.Join(errs...)
}

// Heal restores all links.
func (l *Lab) Heal(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for i := 1; i <= l.hosts; i++ {
		errs = append(errs, l.nft(ctx, i, "flush chain inet "+table+" in; flush chain inet "+table+" through"))
	}
	clear(l.cut)
	return errors.Join(errs...)
}

// Unplug disconnects the network cable of a host, or connects it again.
func (l *Lab) Unplug(ctx context.Context, i int, out bool) error {
	state := "up"
	if out {
		state = "down"
	}
	return ip(ctx, "-n", l.prefix+"sw", "link", "set", "p"+strconv.Itoa(i), state)
}

func (l *Lab) nft(ctx context.Context, i int, rules string) error {
	return ip(ctx, append([]string{"netns", "exec", l.namespace(i), "nft"}, rules)...)
}

// Processes returns the ids of the processes of a host.
func (l *Lab) Processes(ctx context.Context, i int) ([]int, error) {
	out, err := exec.CommandContext(ctx, "ip", "netns", "pids", l.namespace(i)).Output()
	if err != nil {
		return nil, fmt.Errorf("processes of host %d: %w", i, err)
	}
	var pids []int
	for word := range strings.FieldsSeq(string(out)) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("processes of host %d: %w", i, err)
		}
		if pid != os.Getpid() { // its main thread may have entered the namespace
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// Vanish kills all processes of a host, like a power failure.
func (l *Lab) Vanish(ctx context.Context, i int) error {
	pids, err := l.Processes(ctx, i)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("end process %d of host %d: %w", pid, i, err)
		}
	}
	return nil
}

// Close removes the hosts. Their processes must have exited.
func (l *Lab) Close() error {
	var errs []error
	for _, name := range append([]string{l.prefix + "sw"}, l.names()...) {
		if _, err := os.Stat("/run/netns/" + name); err == nil {
			errs = append(errs, ip(context.Background(), "netns", "del", name))
		}
	}
	return errors.Join(errs...)
}

func (l *Lab) names() []string {
	var out []string
	for _, i := range l.all() {
		out = append(out, l.namespace(i))
	}
	return out
}

// Dial connects from the network of the clients.
func (l *Lab) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return l.DialFrom(ctx, clients, network, address)
}

// DialFrom connects from host i.
func (l *Lab) DialFrom(ctx context.Context, i int, network, address string) (conn net.Conn, err error) {
	if enterErr := l.enter(i, func() {
		conn, err = (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, address)
	}); enterErr != nil {
		return nil, enterErr
	}
	return conn, err
}

// Listen listens on host i.
func (l *Lab) Listen(ctx context.Context, i int, network, address string) (listener net.Listener, err error) {
	if enterErr := l.enter(i, func() {
		listener, err = (&net.ListenConfig{}).Listen(ctx, network, address)
	}); enterErr != nil {
		return nil, enterErr
	}
	return listener, err
}

// enter runs fn on a thread in the namespace of a host. A socket belongs to the namespace in which it was created,
// also if other threads use it. Use IP addresses instead of names, because a DNS lookup could use another thread.
func (l *Lab) enter(i int, fn func()) error {
	name := l.namespace(i)
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		ns, err := os.Open("/run/netns/" + name)
		if err != nil {
			done <- err
			return
		}
		defer func() { _ = ns.Close() }() // only a handle
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("enter network namespace %s: %w", name, err)
			return
		}
		fn()
		done <- nil
	}()
	return <-done
}

func ip(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "ip", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
