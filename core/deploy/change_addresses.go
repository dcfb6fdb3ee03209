package deploy

import (
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// The router ids that instar chooses. People prefer the lower ones for their own keepalived.
const (
	firstRouterID = 110
	routerIDs     = 256 - firstRouterID
)

// AddressChecker asks a member whether it could hold an IP.
type AddressChecker func(ctx context.Context, node string, ip netip.Addr) (core.AddressCheck, error)

// checkNewAddresses is a step of the stage complete. It asks the machines about each IP that the cluster does not have.
func checkNewAddresses(ctx context.Context, a *attempt) error {
	a.addressWarnings = map[string][]string{}
	for _, d := range a.Set.Addresses {
		if slices.Contains(state.AddressIPs(a.r), d.IP) {
			continue
		}
		if err := state.CheckLevel(a.r, "an address", core.LevelResilience); err != nil {
			return err
		}
		if err := checkSubnet(a.r, d); err != nil {
			return err
		}
		warnings, err := a.engine.askAboutAddress(ctx, d, state.AddressNodes(a.r, d.IP))
		if err != nil {
			return err
		}
		a.addressWarnings[d.Name] = warnings
	}
	return nil
}

func refuseAddress(d core.DeclaredAddress, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeInvalid, "address %q: %s", d.Name, fmt.Sprintf(format, args...)).
		WithObject(core.KindAddress, d.Name)
}

// checkSubnet refuses an IP that fewer than two nodes could hold.
func checkSubnet(r state.Reader, d core.DeclaredAddress) error {
	const chooseFree = "choose a free IP of the subnet"
	if state.Clusters.Seq(r, core.ClusterObject) == 0 {
		return refuseAddress(d, "this node is standalone, so no other could take the address").
			WithHint("create a cluster first (instar cluster init), or use the IP of this machine")
	}
	ip, owners := netip.MustParseAddr(d.IP), map[netip.Addr]string{}
	for _, peer := range state.AddressPeers(r, d.IP) {
		own := peer.Subnet.Addr()
		switch {
		case own == ip:
			return refuseAddress(d, "%s is the own IP of node %s", ip, peer.Node).WithHint(chooseFree)
		case ip == peer.Subnet.Masked().Addr() || ip.Is4() && !peer.Subnet.Contains(ip.Next()):
			return refuseAddress(d, "%s is reserved in the subnet %s", ip, peer.Subnet.Masked()).WithHint(chooseFree)
		case owners[own] != "":
			return refuseAddress(d, "%s and %s both have %s, so that subnet does not connect them",
				owners[own], peer.Node, own).WithHint("choose a free IP in a subnet between separate machines")
		}
		owners[own] = peer.Node
	}
	nodes := state.AddressNodes(r, d.IP)
	if len(nodes) > 1 {
		return nil
	}
	err := refuseAddress(d, "%s is in no subnet of a node that can hold it", ip)
	if len(nodes) == 1 {
		err = refuseAddress(d, "only %s can hold %s, so no node could take over", nodes[0], ip)
	}
	var known []string
	for name, node := range state.Nodes.All(r) {
		known = append(known, name+" ["+strings.Join(node.Subnets, " ")+"]")
	}
	return err.WithHint("use a subnet of two nodes with a traffic target, outside of pools: %s", english.Some(known, 5))
}

// askAboutAddress refuses an IP that is in use, or that a node cannot hold. Two nodes must answer.
func (e *Engine) askAboutAddress(
	ctx context.Context, d core.DeclaredAddress, nodes []string,
) (warnings []string, err error) {
	checks, errs := make([]core.AddressCheck, len(nodes)), make([]error, len(nodes))
	var group sync.WaitGroup
	for i, node := range nodes {
		group.Go(func() { checks[i], errs[i] = e.checkAddress(ctx, node, netip.MustParseAddr(d.IP)) })
	}
	group.Wait()
	var unreachable, unable, withoutAPI []string
	reason := ""
	for i, check := range checks {
		switch {
		case errs[i] != nil:
			unreachable = append(unreachable, nodes[i])
		case check.UsedBy != "":
			return nil, refuseAddress(d, "%s is in use by %s", d.IP, check.UsedBy).
				WithHint("choose a free IP, or remove it from that machine first")
		case check.Unable != "" && (reason == "" || reason == check.Unable):
			unable, reason = append(unable, nodes[i]), check.Unable
		case !check.API:
			withoutAPI = append(withoutAPI, nodes[i])
		}
	}
	switch {
	case len(unable) > 0:
		return nil, refuseAddress(d, "%s cannot hold it: %s", english.And(unable), reason)
	case len(nodes)-len(unreachable) < 2:
		return nil, refuseAddress(d, "two nodes must check it, and %s cannot be reached", english.And(unreachable)).
			WithHint("start instard there, and apply again")
	case len(unreachable) > 0:
		warnings = append(warnings, english.And(unreachable)+" cannot be reached: make sure that keepalived is installed")
	}
	if len(withoutAPI) > 0 {
		warnings = append(warnings, fmt.Sprintf("it does not carry the API and the console on %s: the API does not "+
			"listen in its subnet; %s", english.And(withoutAPI), setting.InBlock("api", "listen", ":4747")))
	}
	return warnings, nil
}

// putAddresses plans and stores the addresses of the set.
func putAddresses(_ context.Context, a *attempt) error {
	for _, d := range a.Set.Addresses {
		was, exists := state.Addresses.Get(a.tx, d.Name)
		is, err := nextAddress(a.tx, d, was)
		if err != nil {
			return err
		}
		p := core.AddressPlan{
			Address: d.Name, IP: d.IP, Action: core.ActionNone, Nodes: state.AddressNodes(a.tx, d.IP),
			Warnings: slices.Concat(a.addressWarnings[d.Name], warnOfLocalRoutes(a.tx, &a.Set)),
		}
		if is.Paused != "" {
			p.Warnings = append(p.Warnings, "it stays paused since a restore, until: instar address resume "+d.Name)
		}
		switch {
		case !exists:
			p.Action = core.ActionCreate
		case is != was:
			p.Action = core.ActionUpdate
			p.Diff = slices.DeleteFunc([]core.Diff{
				{Path: "ip", Old: was.IP, New: is.IP},
				{Path: "router_id", Old: strconv.Itoa(was.RouterID), New: strconv.Itoa(is.RouterID)},
			}, func(d core.Diff) bool { return d.Old == d.New })
		}
		if is != was {
			state.Addresses.Put(a.tx, d.Name, is)
		}
		a.plan.Addresses = append(a.plan.Addresses, p)
	}
	return refuseRoutesAtAddresses(a.tx, &a.Set, &a.plan)
}

// nextAddress returns an address as it will be stored. Without a declared router id, it keeps its current one.
func nextAddress(r state.Reader, d core.DeclaredAddress, was core.Address) (core.Address, error) {
	is := core.Address{Format: core.Format, Name: d.Name, IP: d.IP, RouterID: d.RouterID}
	if was.IP == d.IP {
		is.Paused = was.Paused
	}
	taken := map[int]bool{}
	for name, other := range state.Addresses.All(r) {
		switch {
		case name == d.Name:
		case other.IP == d.IP:
			return is, refuseAddress(d, "the address %q has the IP %s already", name, d.IP).
				WithHint("use that name, or first: instar address remove %s", name)
		case other.RouterID == d.RouterID:
			return is, refuseAddress(d, "the address %q has the router id %d already", name, d.RouterID).
				WithHint("choose another one, or leave router_id out")
		default:
			taken[other.RouterID] = true
		}
	}
	if is.RouterID == 0 {
		is.RouterID = was.RouterID
	}
	first := int(crc32.ChecksumIEEE([]byte(d.IP)) % routerIDs)
	for i := range routerIDs {
		id := firstRouterID + (first+i)%routerIDs
		if is.RouterID == 0 && !taken[id] {
			is.RouterID = id
		}
	}
	if is.RouterID == 0 {
		return is, refuseAddress(d, "no router id is free").WithHint("set router_id to less than %d", firstRouterID)
	}
	return is, nil
}

// warnOfLocalRoutes names the routes that a floating address does not lead to.
func warnOfLocalRoutes(r state.Reader, set *core.Set) []string {
	routes := map[string]core.RouteSpec{}
	for name, route := range state.Routes.All(r) {
		if !route.Removed {
			routes[name] = route.Spec
		}
	}
	for i := range set.Services {
		for _, route := range set.Services[i].Spec.Routes {
			routes[route.Name] = route
		}
	}
	var local []string
	for name, route := range routes {
		if route.Link == nil && !route.ListensEverywhere() {
			local = append(local, name+" ("+route.Listen+")")
		}
	}
	if len(local) == 0 {
		return nil
	}
	slices.Sort(local)
	return []string{`it carries only routes with listen = ":PORT", and so not ` + english.Some(local, 5)}
}

// refuseRoutesAtAddresses refuses a listener on a floating address, which only its holder could open.
func refuseRoutesAtAddresses(r state.Reader, set *core.Set, plan *core.Plan) error {
	floating := state.AddressIPs(r)
	for i := range set.Services {
		for _, route := range set.Services[i].Spec.Routes {
			host, port, _ := net.SplitHostPort(route.Listen)
			if plan.Services[i].Action != core.ActionNone && slices.Contains(floating, net.ParseIP(host).String()) {
				return core.Errorf(core.CodeInvalid, "route %q listens on the floating address %s, which only one node has",
					route.Name, host).WithObject(core.KindService, set.Services[i].Name).
					WithHint(`use listen = ":%s", which includes that address`, port)
			}
		}
	}
	return nil
}

// RemoveAddress removes a floating address. Each node releases it when it sees the record.
func (e *Engine) RemoveAddress(ctx context.Context, meta core.Meta, name string) (core.Applied, error) {
	return e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		if state.Addresses.Seq(tx, name) == 0 {
			return core.Applied{}, errNoAddress(name)
		}
		state.Addresses.Delete(tx, name)
		return core.Applied{}, nil
	})
}

func errNoAddress(name string) error {
	return core.Errorf(core.CodeNotFound, "no address named %q", name).
		WithObject(core.KindAddress, name).WithHint("`instar address list` lists the addresses")
}

// ResumeAddress lets the nodes take an address that a restore has paused, if no machine answers at its IP.
func (e *Engine) ResumeAddress(ctx context.Context, meta core.Meta, name string) (core.Applied, error) {
	view := e.state.View()
	checked, exists := state.Addresses.Get(view, name)
	if !exists {
		return core.Applied{}, errNoAddress(name)
	}
	if checked.Paused != "" {
		if err := e.checkFree(ctx, view, &checked); err != nil {
			return core.Applied{}, err
		}
	}

	return e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		if address, _ := state.Addresses.Get(tx, name); address == checked && address.Paused != "" {
			address.Paused = ""
			state.Addresses.Put(tx, name, address)
		}
		return core.Applied{}, nil
	})
}

// checkFree returns an error unless a node finds that no machine has an address. A restored cluster has only one node.
func (e *Engine) checkFree(ctx context.Context, r state.Reader, a *core.Address) error {
	why := "no member with a traffic target is in its subnet"
	for _, node := range state.AddressNodes(r, a.IP) {
		switch check, err := e.checkAddress(ctx, node, netip.MustParseAddr(a.IP)); {
		case err != nil:
			why = node + " cannot be reached"
		case check.Unable != "":
			why = node + " cannot hold it: " + check.Unable
		case check.UsedBy != "":
			return core.Errorf(core.CodeConflict, "%s is in use by %s", a.IP, check.UsedBy).
				WithObject(core.KindAddress, a.Name).
				WithHint("the original cluster may still run; turn that machine off first, or declare another IP")
		default:
			return nil
		}
	}
	return core.Errorf(core.CodeConflict, "address %q stays paused: %s", a.Name, why).WithObject(core.KindAddress, a.Name)
}
