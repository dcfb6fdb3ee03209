package spec

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var addressSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "ip", Required: true}, {Name: "router_id"}},
}

// address reads an address block into the set.
func (e *evaluation) address(block *hcl.Block) {
	name := block.Labels[0]
	first, twice := e.places.exact(pathOf("address", name))
	if twice {
		e.duplicate("address", name, block.DefRange, first)
		return
	}
	f := e.read(block, addressSchema, "address", name)
	e.places.put(block.LabelRanges[0], "address", name, "name")
	e.set.Addresses = append(e.set.Addresses, core.DeclaredAddress{
		Name: name, IP: f.text("ip", ""), RouterID: int(f.integer("router_id", 0)),
	})
}

// addresses checks the floating addresses of the set.
func (c *checker) addresses() {
	names, owners := map[string]bool{}, map[string]string{}
	for _, d := range c.set.Addresses {
		at := pathOf("address", d.Name)
		c.checkName("address", d.Name, below(at, "name")...)
		if names[d.Name] {
			c.add("Declared twice", fmt.Sprintf("The set has two addresses named %q.", d.Name), at...)
		}
		ip, err := netip.ParseAddr(d.IP)
		switch {
		case err != nil || ip.Zone() != "":
			c.add("Invalid IP", fmt.Sprintf(
				"%q is not an IP address without a prefix length or a port (examples: 10.0.0.100, 2001:db8::100).", d.IP),
				below(at, "ip")...)
		case !ip.IsGlobalUnicast():
			c.add("Invalid IP", fmt.Sprintf(
				"%s cannot move between machines. Choose a free IP in the subnet of the nodes.", d.IP), below(at, "ip")...)
		case owners[d.IP] != "":
			c.add("Declared twice", fmt.Sprintf("The address %q has the IP %s, too.", owners[d.IP], d.IP), below(at, "ip")...)
		}
		if d.RouterID < 0 || d.RouterID > 255 {
			c.add("Invalid router id", "It must be from 1 to 255.", below(at, "router_id")...)
		}
		names[d.Name], owners[d.IP] = true, d.Name
	}
}

// normalAddresses sorts addresses, and writes each IP in its canonical form.
func normalAddresses(declared []core.DeclaredAddress) []core.DeclaredAddress {
	out := sorted(declared, func(a, b core.DeclaredAddress) int { return strings.Compare(a.Name, b.Name) })
	for i := range out {
		ip, err := netip.ParseAddr(out[i].IP)
		if err == nil {
			out[i].IP = ip.Unmap().String()
		}
	}
	return out
}
