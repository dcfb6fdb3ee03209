package links

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// A direct port is at an address that other machines reach. Its guard admits only the nodes of the cluster, from before
// the program starts until nothing listens there.

// FirstDirectPort begins the range of direct ports without a fixed number, which ends at LastPort. It is inside that of
// the links, so a firewall that lets containers call links also lets them call these.
const FirstDirectPort = 31000

// engineBridge is the default bridge of a container engine.
const engineBridge = "docker0"

// ownBridges have only containers of this machine. Any other bridge may be a part of the LAN.
var ownBridges = []string{engineBridge, sdk.ProjectBridgePrefix + "*"}

// guard is a direct port of this node.
type guard struct {
	Instance string     `json:"instance"`
	Port     string     `json:"port"`
	IP       netip.Addr `json:"ip"`
	Inner    int        `json:"inner,omitempty"` // the number inside a container; 0: the instance is none
}

// Guard chooses the address of a direct port, and closes it to machines outside the cluster. It returns the same
// address when it is called again.
func (l *Links) Guard(ctx context.Context, inst *core.Instance, port core.Port) (netip.AddrPort, error) {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()

	at, err := l.addGuard(l.cfg.State.View(), inst, port)
	if err != nil {
		return at, err
	}
	if _, err := l.updateDirect(); err != nil {
		return at, sdk.Unavailable(0, "%w", err)
	}
	if err := l.writeTable(ctx); err != nil {
		return at, sdk.Unavailable(0, "node %s cannot guard the direct port %s: %w", l.cfg.Node, port.Name, err)
	}
	return at, nil
}

func (l *Links) addGuard(view *state.View, inst *core.Instance, port core.Port) (netip.AddrPort, error) {
	ip, err := OwnIP(view, l.cfg.Node)
	if err != nil {
		return netip.AddrPort{}, err
	}

	l.addTarget(core.LinkTarget, loopback)
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.ensureDirect()
	for number, g := range d.Guards {
		if g.Instance == inst.ID && g.Port == port.Name {
			return netip.AddrPortFrom(g.IP, number), nil
		}
	}

	number, err := l.chooseNumber(view, inst, port)
	if err != nil {
		return netip.AddrPort{}, err
	}
	at := netip.AddrPortFrom(ip, uint16(number))
	d.Guards[at.Port()] = newGuard(view, inst, port, at)
	return at, l.save()
}

func newGuard(view *state.View, inst *core.Instance, port core.Port, at netip.AddrPort) guard {
	g := guard{Instance: inst.ID, Port: port.Name, IP: at.Addr()}
	if isContainer(view, inst) {
		g.Inner = InnerNumber(port, at)
	}
	return g
}

// InnerNumber returns the number at which the program listens for a direct port with an address.
func InnerNumber(port core.Port, at netip.AddrPort) int {
	if port.Number != 0 {
		return port.Number
	}
	return int(at.Port())
}

func isContainer(view *state.View, inst *core.Instance) bool {
	driver, _ := state.Drivers.Get(view, core.DriverID(inst.Node, core.DriverCompute, inst.Driver))
	return driver.Can(core.CapContainers) || state.ComputeCan(view, inst.Driver, core.CapContainers)
}

// chooseNumber returns a free number for a direct port. The caller holds mu.
func (l *Links) chooseNumber(view *state.View, inst *core.Instance, port core.Port) (int, error) {
	guards := l.ensureDirect().Guards
	isFree := func(number int) bool {
		return !holdsPorts(view, guards[uint16(number)].Instance) && !l.isLinkPort(number) && tryListen("", number) == nil
	}

	// The guard of a number that is in use would cut off the clients of another program.
	if port.Number != 0 && !isContainer(view, inst) {
		if !isFree(port.Number) {
			return 0, sdk.Unavailable(0, "the direct port %d is in use on node %s; with called_at instead of number, "+
				"each instance gets its own", port.Number, l.cfg.Node)
		}
		return port.Number, nil
	}

	// The next instance of the service gets the same number if it can. So peers that have stored the address find it,
	// and so do nodes whose instard is stopped.
	const count = LastPort - FirstDirectPort + 1
	first := int(crc32.ChecksumIEEE([]byte(l.cfg.Cluster+l.cfg.Node+"/"+inst.Service+inst.Run+"/"+port.Name)) % count)
	for i := range count {
		if number := FirstDirectPort + (first+i)%count; isFree(number) {
			return number, nil
		}
	}
	return 0, sdk.Unavailable(0, "node %s has no free direct port from %d to %d", l.cfg.Node, FirstDirectPort, LastPort)
}

func (l *Links) isLinkPort(number int) bool {
	for _, at := range l.saved {
		if slices.Contains(slices.Collect(maps.Values(at.Ports)), number) {
			return true
		}
	}
	return false
}

// isLive reports whether an instance runs, or still may start.
func isLive(view *state.View, id string) bool {
	status, _ := state.InstanceStatuses.Get(view, id)
	return holdsPorts(view, id) && !status.Phase.Over()
}

// holdsPorts reports whether an instance is not destroyed yet. A driver also reserves the ports of one that has ended.
func holdsPorts(view *state.View, id string) bool {
	_, exists := state.Instances.Get(view, id)
	status, _ := state.InstanceStatuses.Get(view, id)
	return exists && status.Phase != core.InstanceGone
}

// neededGuards returns the guards that this node must have now.
func (l *Links) neededGuards(view *state.View, before map[uint16]guard) map[uint16]guard {
	guards := map[uint16]guard{}

	// A recovery adopts instances whose guards were saved in a lost data directory.
	for id, inst := range state.Instances.By(view, state.ByNode, l.cfg.Node) {
		status, _ := state.InstanceStatuses.Get(view, id)
		if inst.Run != "" || status.Phase.Over() {
			continue
		}
		for _, port := range specOf(view, &inst).Ports {
			if at, err := netip.ParseAddrPort(status.Addresses[port.Name]); port.Direct && err == nil {
				guards[at.Port()] = newGuard(view, &inst, port, at)
			}
		}
	}

	// An instance that the leader has given up may still run.
	for number, g := range before {
		if holdsPorts(view, g.Instance) || g.isInUse(number) {
			guards[number] = g
		}
	}
	return guards
}

func (g guard) isInUse(number uint16) bool {
	host := g.IP.String()
	if checkLocal(host) != nil {
		host = ""
	}
	return tryListen(host, int(number)) != nil
}

// guardFormat defines the table of the guards. It is for IPv6, too, because a program may listen at all addresses.
//
// An engine translates packets for a container before they arrive here. Before version 28, Docker also forwards those
// that a neighbour sends to the container's own address.
const guardFormat = `table inet %s {
	chain members {
		ct direction reply accept
		iifname "lo" accept
%s		meta l4proto tcp reject with tcp reset
	}
	chain programs {
		type filter hook input priority -10
%s	}
	chain containers {
		type filter hook forward priority -10
%s	}
}
`

func guardDeletion(table string) string {
	return fmt.Sprintf("add table inet %[1]s\ndelete table inet %[1]s\n", table)
}

// guardDefinition returns the commands that replace the table of the guards.
func (d *direct) guardDefinition(table string) string {
	var members, programs, containers strings.Builder
	if len(d.Members) > 0 {
		fmt.Fprintf(&members, "\t\tip saddr { %s } accept\n", strings.Join(d.Members, ", "))
	}
	for _, bridge := range ownBridges {
		fmt.Fprintf(&members, "\t\tiifname %q accept\n", bridge)
	}

	for _, number := range slices.Sorted(maps.Keys(d.Guards)) {
		fmt.Fprintf(&programs, "\t\ttcp dport %d goto members\n", number)
		if g := d.Guards[number]; g.Inner != 0 {
			fmt.Fprintf(&containers, "\t\tmeta l4proto tcp ct original ip daddr %s ct original proto-dst %d goto members\n",
				g.IP, number)
			fmt.Fprintf(&containers, "\t\toifname %q tcp dport %d ct status & dnat == 0 goto members\n", engineBridge, g.Inner)
		}
	}
	return guardDeletion(table) + fmt.Sprintf(guardFormat, table, &members, &programs, &containers)
}
