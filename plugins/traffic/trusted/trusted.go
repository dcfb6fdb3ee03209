// Package trusted has what every traffic driver means by trusted_proxies and proxy_protocol_from.
package trusted

import (
	"net/netip"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

// Attribute is the name in a target's configuration.
const Attribute = "trusted_proxies"

// ProxyProtocol is the attribute of a target for balancers that send the PROXY header.
var ProxyProtocol = sdk.Attribute{
	Name: "proxy_protocol_from", Type: cty.List(cty.String),
	Doc: "Networks (CIDR) of load balancers that begin each connection with a PROXY header, of version 1 or 2. The " +
		"address in it then counts as the peer's, also for trusted_proxies. Other peers connect without the header.",
}

// Networks reads the value of an attribute: networks in CIDR notation, and single addresses.
func Networks(attribute string, list []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range list {
		network, err := netip.ParsePrefix(text)
		if address, aerr := netip.ParseAddr(text); aerr == nil && address.Zone() == "" {
			network, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return nil, sdk.InvalidConfig(attribute, "%q is not a network (examples: 10.0.0.0/8, 192.0.2.7, fd00::/8)", text)
		}
		networks = append(networks, network.Masked())
	}
	return networks, nil
}
