package hostcheck

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/sdk"
)

// resolve returns the address of host:port. Without a host, it is 0.0.0.0.
func resolve(address string) (netip.AddrPort, error) {
	found, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if found.IP == nil {
		found.IP = net.IPv4zero
	}
	return netip.AddrPortFrom(found.AddrPort().Addr().Unmap(), found.AddrPort().Port()), nil
}

// checkPorts does not listen at the ports, because that could make the start of a daemon fail.
func (c *checker) checkPorts(context.Context) {
	for _, l := range c.Listeners {
		at, err := resolve(l.Address)
		if err != nil {
			c.add(Problem, "", "%s: %v; correct the address in the configuration", l.Name, err)
			continue
		}
		if name, _ := firewall.InterfaceOf(at.Addr().WithZone("")); name == "" && !at.Addr().IsUnspecified() &&
			!at.Addr().IsLoopback() {
			c.add(Problem, "ip -brief address", "%s: this machine does not have the address of %s; configure one that it has",
				l.Name, l.Address)
			continue
		}
		c.checkPort(l, at)
	}
	c.otherwiseOK("the configuration has no TCP address")
}

func (c *checker) checkPort(l Listener, at netip.AddrPort) {
	socket := listenerAt(at)
	if socket == "" {
		c.add(OK, "", "%s: %s is free", l.Name, l.Address)
		return
	}
	pid := holderOf(socket)
	daemon, _ := os.ReadFile(filepath.Join(c.DataDir, "instard.lock")) // missing before the first start
	line, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	switch {
	case pid == "":
		c.unchecked(l.Name+": which program listens at "+l.Address, os.ErrPermission)
	case pid == strings.TrimSpace(string(daemon)),
		l.Name == "relay" && strings.Contains(string(line), "instar-traffic-relay"):
		c.add(OK, "", "%s: this node listens at %s", l.Name, l.Address)
	default:
		c.add(Problem, c.stopCommand(pid), "%s: %s is in use by %s (pid %s); stop it, or configure another port",
			l.Name, l.Address, c.read("/proc/"+pid+"/comm"), pid)
	}
}

// stopCommand returns the command that stops a process, or its service.
func (c *checker) stopCommand(pid string) string {
	if unit := filepath.Base(c.read("/proc/" + pid + "/cgroup")); strings.HasSuffix(unit, ".service") {
		return "systemctl disable --now " + quote(unit)
	}
	return "kill " + pid
}

// listenerAt returns a listening socket that overlaps an address, as /proc names it; empty: there is none.
func listenerAt(at netip.AddrPort) string {
	const local, state, inode, listening = 1, 3, 9, "0A"
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(file) // a kernel may lack IPv6
		for line := range strings.Lines(string(table)) {
			fields := strings.Fields(line)
			if len(fields) <= inode || fields[state] != listening {
				continue
			}
			raw, err := hex.DecodeString(strings.Replace(fields[local], ":", "", 1))
			if err != nil || binary.BigEndian.Uint16(raw[len(raw)-2:]) != at.Port() {
				continue
			}
			for i := 0; i+4 < len(raw); i += 4 { // words in the byte order of the machine
				binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
			}
			host, _ := netip.AddrFromSlice(raw[:len(raw)-2])
			if host.Unmap() == at.Addr() || host.IsUnspecified() || at.Addr().IsUnspecified() {
				return "socket:[" + fields[inode] + "]"
			}
		}
	}
	return ""
}

// holderOf returns the id of a process that has a socket; empty if this user sees none.
func holderOf(socket string) string {
	files, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, file := range files {
		if target, _ := os.Readlink(file); target == socket {
			return strings.Split(file, "/")[2]
		}
	}
	return ""
}

// bridge is an address at which the instances of a target call other services.
type bridge struct {
	target  string
	address netip.Addr
}

func (c *checker) addBridge(t Target, address string) {
	if parsed, err := netip.ParseAddr(address); err == nil {
		c.bridges = append(c.bridges, bridge{t.Driver + "/" + t.Name, parsed})
	}
}

func (c *checker) checkFirewall(ctx context.Context) {
	rules, err := firewall.Read(ctx)
	if err != nil {
		c.unchecked("the rules", err)
		return
	}
	for _, l := range c.Listeners {
		if at, err := resolve(l.Address); err == nil && !at.Addr().IsLoopback() && at.Port() != 0 {
			c.checkReachable(rules, l, at)
		}
	}
	for _, b := range c.bridges {
		for _, port := range []uint16{links.FirstPort, links.LastPort} {
			result := rules.JudgeNeighbour(netip.AddrPortFrom(b.address, port), links.FirstPort, links.LastPort)
			c.addVerdict(result, Problem, "calls from instances of "+b.target+" to other services, at "+b.address.String())
		}
	}
	for _, b := range c.projects {
		to, status := netip.AddrPortFrom(b.address, links.FirstPort), Warning
		result, isUsed := rules.JudgeBridges(sdk.ProjectBridgePrefix, to, links.FirstPort, links.LastPort)
		if isUsed {
			status = Problem
		}
		c.addVerdict(result, status, "the calls and the DNS of projects in "+b.target+", at "+b.address.String())
	}
	c.addVerdict(links.JudgeSavedDirect(rules, filepath.Join(c.DataDir, datadir.Links)), Problem,
		"the calls of other members to direct ports")
	c.otherwiseOK("no rule of this machine is in the way")
}

// checkReachable checks the connections from each known member, or else from any machine.
func (c *checker) checkReachable(rules *firewall.Rules, l Listener, at netip.AddrPort) {
	name, _ := firewall.InterfaceOf(at.Addr())
	connection, opening := firewall.Connection{Interface: name, To: at},
		firewall.Opening{First: at.Port(), Last: at.Port()}
	what := "connections to " + l.Address + " (" + l.Name + ")"
	switch {
	case !l.ForMembers:
		c.addVerdict(rules.Judge(connection, opening), Warning, what)
	case len(c.Peers) == 0:
		c.addVerdict(rules.Judge(connection, opening), Problem, what)
	default:
		for _, peer := range c.Peers {
			if from, err := resolve(peer); err == nil && from.Addr() != at.Addr() {
				connection.From, opening.From = from.Addr(), netip.PrefixFrom(from.Addr(), from.Addr().BitLen())
				c.addVerdict(rules.Judge(connection, opening), Problem, what+" from the member at "+from.Addr().String())
			}
		}
	}
}

func (c *checker) addVerdict(result firewall.Result, blocked Status, what string) {
	switch result.Verdict {
	case firewall.Open:
	case firewall.Unknown:
		why := "its rules have conditions that this check cannot evaluate"
		if result.Command == "" {
			why = "no interface has the address now; check again while an instance runs"
		}
		c.add(Unchecked, result.Command, "%s may block %s: %s", result.Firewall, what, why)
	case firewall.Blocked:
		c.add(blocked, result.Command, "%s blocks %s", result.Firewall, what)
	}
}

// checkNames only warns, because services without names need no nftables.
func (c *checker) checkNames(ctx context.Context) {
	if len(c.targetsOf("process"))+len(c.targetsOf("docker")) == 0 {
		return
	}
	err := links.CheckNames(ctx)
	switch {
	case err == nil:
		c.add(OK, "", "services can call each other by name")
	case errors.Is(err, links.ErrNotRoot):
		c.unchecked("whether services can call each other by name", os.ErrPermission)
	case errors.Is(err, links.ErrNoAnswer):
		c.unchecked("whether services can call each other by name", err)
	case errors.Is(err, links.ErrNoNFT):
		c.add(Warning, c.install("nftables", "nftables"), "services with names cannot run here: %v", err)
	default:
		c.add(Warning, "modprobe -a nft_chain_nat nft_nat nft_reject_ipv4", "services with names cannot run here: %v", err)
	}
}

// checkAddresses warns of targets that open the ports of instances to other machines.
func (c *checker) checkAddresses(context.Context) {
	for _, t := range slices.Concat(c.targetsOf("docker"), c.targetsOf("process"), c.targetsOf("libvirt")) {
		address, err := netip.ParseAddr(t.text("address"))
		if err != nil || address.IsLoopback() {
			continue
		}

		services := "its services"
		if t.Driver == "docker" && strings.HasPrefix(t.text("endpoint"), "unix://") {
			services += " without a project"
		}
		c.add(Warning, "", "target %s/%s: address opens all ports of %s to other machines at %s, also those without a "+
			"route; members of the cluster do not need that", t.Driver, t.Name, services, address)
	}
}
