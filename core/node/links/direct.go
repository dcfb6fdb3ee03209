package links

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The link of a direct port exists like any other, and the planner switches it. While it has one right instance for
// this node, the table leads the name past it. At all other times, and for all other callers, the link serves.

// routedNames are the addresses of the names of services with direct ports, for processes. The kernel would send a call
// to loopbackNames to another machine only with route_localnet, which lets neighbours reach programs at 127.0.0.1.
var routedNames = netip.MustParsePrefix("240.77.0.0/16")

// direct is what a node has saved about direct ports.
type direct struct {
	IP        netip.Addr          `json:"ip,omitzero"`         // of this node
	Members   []string            `json:"members,omitempty"`   // the IP addresses that the guards admit, sorted
	Guards    map[uint16]guard    `json:"guards"`              // by port
	Shortcuts map[string]shortcut `json:"shortcuts,omitempty"` // by port link
	IsRouted  bool                `json:"routed,omitempty"`    // an instance has got an address of routedNames
}

// shortcut is where the table leads the calls for a link.
type shortcut struct {
	Instance string         `json:"instance"`
	To       netip.AddrPort `json:"to"`
	Bridge   string         `json:"bridge,omitempty"` // set if To is the own address of a container of this node
}

// directOf returns nil if the node has never had or called a direct port.
func directOf(saved map[string]*listeners) *direct {
	if at := saved[core.LinkTarget]; at != nil {
		return at.Direct
	}
	return nil
}

// ensureDirect needs the target core.LinkTarget. The caller holds mu.
func (l *Links) ensureDirect() *direct {
	at := l.saved[core.LinkTarget]
	if at.Direct == nil {
		at.Direct = &direct{Guards: map[uint16]guard{}}
	}
	return at.Direct
}

// save writes the file. The caller holds mu.
func (l *Links) save() error {
	if err := durable.WriteJSON(l.cfg.File, l.saved); err != nil {
		return fmt.Errorf("listeners of the links: %w", err)
	}
	return nil
}

func (l *Links) hasGuards() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := directOf(l.saved)
	return d != nil && len(d.Guards) > 0
}

// routeName returns the address that a process gets instead of one of loopbackNames. The caller holds table.mu.
func (l *Links) routeName(address netip.Addr, main string) (netip.Addr, error) {
	view := l.cfg.State.View()
	if !loopbackNames.Contains(address) || !leadsToDirectPort(view, main) {
		return address, nil
	}
	if ip, _ := OwnIP(view, l.cfg.Node); !ip.IsGlobalUnicast() {
		return address, nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.ensureDirect().IsRouted = true
	return routed(address), l.save()
}

func routed(address netip.Addr) netip.Addr {
	network, host := routedNames.Addr().As4(), address.As4()
	return netip.AddrFrom4([4]byte{network[0], network[1], host[2], host[3]})
}

// leadsToDirectPort reports whether the service of a link has a direct port, or is getting one.
func leadsToDirectPort(view *state.View, link string) bool {
	route, _ := state.Routes.Get(view, link)
	svc, _ := state.Services.Get(view, route.Service)
	return slices.ContainsFunc([]int{svc.Active, svc.Revision}, func(number int) bool {
		revision, _ := state.Revisions.Get(view, core.RevisionID(route.Service, number))
		return revision.Spec.HasDirectPort()
	})
}

// updateDirect saves the guards and the shortcuts that the state asks for. The caller holds table.mu.
func (l *Links) updateDirect() (isChanged bool, _ error) {
	view := l.cfg.State.View()
	l.mu.Lock()
	defer l.mu.Unlock()
	if state.IsFrozen(view) || l.saved[core.LinkTarget] == nil { // the restored state may lack instances that run
		return false, nil
	}

	var next direct
	before := directOf(l.saved)
	if before != nil {
		next = *before
	}
	next.Guards, next.Shortcuts = l.neededGuards(view, next.Guards), l.findShortcuts(view)
	if before == nil && len(next.Guards)+len(next.Shortcuts) == 0 {
		return false, nil
	}

	next.Members = memberIPs(view)
	if ip, err := OwnIP(view, l.cfg.Node); err == nil {
		next.IP = ip
	}
	if reflect.DeepEqual(before, &next) {
		return false, nil
	}

	// After an error the change stays, so that the table is written also with a full disk.
	l.saved[core.LinkTarget].Direct = &next
	return true, l.save()
}

func (l *Links) findShortcuts(view *state.View) map[string]shortcut {
	shortcuts := map[string]shortcut{}
	for _, at := range l.saved {
		for link := range at.Ports {
			if _, _, hasNumber := core.SplitNumberLink(link); !hasNumber {
				continue
			}
			route, _ := state.Routes.Get(view, link)
			if s := l.chooseShortcut(view, &route); s.To.Addr().Is4() {
				shortcuts[link] = s
			}
		}
	}
	return shortcuts
}

// chooseShortcut leads to the only instance of a link, or to that of this node. It returns zero if the link must
// hold or balance the calls.
func (l *Links) chooseShortcut(view *state.View, route *core.Route) shortcut {
	serving := slices.DeleteFunc(slices.Clone(route.Pools), func(p core.Pool) bool { return p.Weight == 0 })
	if route.Hold != nil || route.Removed {
		return shortcut{}
	}

	var own, others []shortcut
	for _, pool := range serving {
		revision, _ := state.Revisions.Get(view, core.RevisionID(route.Service, pool.Revision))
		port := revision.Spec.PortNamed(route.Spec.Port)
		if !port.Direct {
			return shortcut{}
		}

		for _, e := range pool.Endpoints {
			at, _ := netip.ParseAddrPort(e.Address) // zero is no shortcut
			if inst, _ := state.Instances.Get(view, e.Instance); inst.Node == l.cfg.Node {
				own = append(own, l.localShortcut(view, &inst, port, at))
			} else {
				others = append(others, shortcut{Instance: e.Instance, To: at})
			}
		}
	}

	switch {
	case len(own) == 1:
		return own[0]
	case len(own) == 0 && len(others) == 1:
		return others[0]
	}
	return shortcut{}
}

// localShortcut leads to an instance of this node. The kernel translates a destination only once, so a call cannot
// pass the engine's translation after ours, and must go to the container itself.
func (l *Links) localShortcut(view *state.View, inst *core.Instance, port core.Port, at netip.AddrPort) shortcut {
	if !isContainer(view, inst) {
		return shortcut{Instance: inst.ID, To: at}
	}

	status, _ := state.InstanceStatuses.Get(view, inst.ID)
	ip, _ := netip.ParseAddr(status.IP) // zero is no shortcut
	s := shortcut{Instance: inst.ID, To: netip.AddrPortFrom(ip, uint16(InnerNumber(port, at))), Bridge: engineBridge}
	if project := specOf(view, inst).Project; project != "" {
		s.Bridge = sdk.ProjectBridge(l.cfg.Cluster, project)
	}
	return s
}

// translations returns the rules that come before that of a port link. d may be nil.
func (d *direct) translations(at *listeners, link string, name netip.Addr, number uint16) string {
	if d == nil {
		return ""
	}
	rule := func(from string, name netip.Addr, to string) string {
		return fmt.Sprintf("\t\t%sip daddr %s tcp dport %d dnat to %s\n", from, name, number, to)
	}

	s, exists := d.Shortcuts[link]
	if loopbackNames.Contains(name) {
		switch {
		case exists && d.IsRouted:
			return rule("", routed(name), s.To.String())
		case d.IsRouted:
			return rule("", routed(name), fmt.Sprintf("%s:%d", at.Host, at.Ports[link]))
		case s.To.Addr().IsLoopback():
			return rule("", name, s.To.String())
		}
		return ""
	}

	switch {
	case !s.To.Addr().IsGlobalUnicast(), !d.IP.IsGlobalUnicast(), !slices.Contains(at.Called, link):
		return ""
	case s.Bridge != "":
		// The engine drops packets between its bridges, and a bridge sends none back to its sender.
		return rule(fmt.Sprintf("iifname %q ip saddr != %s ", s.Bridge, s.To.Addr()), name, s.To.String())
	}

	// Without the interface, a neighbour could use this node as its router, and pass the guard with the node's address.
	var rules strings.Builder
	for _, bridge := range ownBridges {
		rules.WriteString(rule(fmt.Sprintf("iifname %q ", bridge), name, s.To.String()))
	}
	return rules.String()
}

// directFormat adds to the table for names that the calls to direct ports come from the node's address. It also refuses
// all other packets for routedNames, which their route would give to the programs of the node.
const directFormat = `table ip %s {
	chain direct_sources {
%s	}
	chain direct_leaving {
		type nat hook postrouting priority 80
		ct original ip daddr { %[3]s, %[4]s } jump direct_sources
	}
	chain direct_arriving {
		type nat hook input priority 80
		ct original ip daddr %[3]s jump direct_sources
	}
	chain loopback_undeclared {
		ip daddr %[4]s meta l4proto tcp reject with tcp reset
		ip daddr %[4]s meta l4proto udp reject
	}
	chain bridges_undeclared {
		ip daddr %[4]s drop
	}
}
`

// definition returns the commands that follow those for the table of names. d may be nil.
func (d *direct) definition(table string) string {
	if d == nil {
		return ""
	}

	var sources strings.Builder
	for _, link := range slices.Sorted(maps.Keys(d.Shortcuts)) {
		if to := d.Shortcuts[link].To; d.IP.IsGlobalUnicast() {
			fmt.Fprintf(&sources, "\t\tip daddr %s tcp dport %d snat to %s\n", to.Addr(), to.Port(), d.IP)
		}
	}
	return fmt.Sprintf(directFormat, table, &sources, bridgeNames, routedNames) + d.guardDefinition(table)
}

// forgetEnded resets the connections to instances that have ended or are lost. The caller holds table.mu.
func (l *Links) forgetEnded() error {
	l.mu.Lock()
	if d := directOf(l.saved); d != nil {
		for _, s := range d.Shortcuts {
			l.table.called[s.To] = s.Instance
		}
	}
	l.mu.Unlock()

	view, ended := l.cfg.State.View(), map[netip.AddrPort]bool{}
	for to, instance := range l.table.called {
		if !isLive(view, instance) && !state.IsFrozen(view) {
			ended[to] = true
			delete(l.table.called, to)
		}
	}
	if len(ended) == 0 {
		return nil
	}
	return resetCalls(ended)
}
