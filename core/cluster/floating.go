package cluster

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// checkTimeout is how long a member may take to check an IP.
const checkTimeout = 10 * time.Second

// FloatingAddresses returns the floating addresses with their holders. It asks the members, which needs no quorum.
func (c *Cluster) FloatingAddresses(ctx context.Context) []core.AddressView {
	view := c.cfg.State.View()
	if len(state.AddressIPs(view)) == 0 {
		return nil
	}
	var members []core.MemberView
	for _, m := range state.Members.All(view) {
		if m.State != core.MemberRemoved {
			members = append(members, core.MemberView{Member: m})
		}
	}
	c.probeAll(ctx, members, c.Replica())
	return addressViews(view, members)
}

func addressViews(r state.Reader, members []core.MemberView) (views []core.AddressView) {
	for _, address := range state.Addresses.All(r) {
		v := core.AddressView{Address: address, Holders: []string{}, Nodes: state.AddressNodes(r, address.IP)}
		for _, m := range members {
			switch {
			case m.Replica != nil && m.Replica.Holds(address.IP):
				v.Holders = append(v.Holders, m.Member.Name)
			case m.Replica == nil && slices.Contains(v.Nodes, m.Member.Name):
				v.Unreachable = append(v.Unreachable, m.Member.Name)
			case slices.Contains(v.Nodes, m.Member.Name) && !hasKeepalived(r, m.Member.Name):
				v.Unable = append(v.Unable, m.Member.Name)
			}
		}
		views = append(views, v)
	}
	return views
}

func hasKeepalived(r state.Reader, name string) bool {
	node, _ := state.Nodes.Get(r, name)
	return slices.ContainsFunc(node.Targets, func(t core.Target) bool { return t.Driver == "keepalived" && t.Healthy })
}

// CheckAddress asks a member whether it could hold an IP.
func (c *Cluster) CheckAddress(ctx context.Context, node string, ip netip.Addr) (core.AddressCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if node == c.cfg.Node {
		return c.cfg.CheckAddress(ctx, ip), nil
	}
	var check core.AddressCheck
	err := c.callNode(ctx, node, http.MethodPost, floatingPath, ip, &check)
	return check, err
}

func (c *Cluster) serveAddressCheck(w http.ResponseWriter, r *http.Request) {
	var ip netip.Addr
	if err := decode(r, &ip); err != nil {
		c.respond(w, nil, err)
		return
	}
	c.respond(w, c.cfg.CheckAddress(r.Context(), ip), nil)
}

// floatingNames returns the floating addresses at which clients may reach the API of this node.
func (c *Cluster) floatingNames() []string {
	if len(c.cfg.API) == 0 {
		return nil
	}
	return state.AddressIPs(c.cfg.State.View())
}

// lacksFloatingName reports whether an address was declared after this node's certificate was made.
func (c *Cluster) lacksFloatingName() bool {
	leaf := c.cfg.Credentials.Leaf()
	return leaf != nil && slices.ContainsFunc(c.floatingNames(), func(ip string) bool {
		return !slices.ContainsFunc(leaf.IPAddresses, net.ParseIP(ip).Equal)
	})
}
