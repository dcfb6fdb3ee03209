package telemetry

import (
	"slices"

	"github.com/instarhq/instar/core/platform/subnet"
	"github.com/instarhq/instar/core/state"
)

var addressHeld = gauge("instar_address_held",
	"Whether this machine has a floating address on an interface. The sum over all nodes must be 1.", "address", "ip")

// addAddresses adds the floating addresses, as this machine has them.
func (o output) addAddresses(view *state.View) {
	for name, address := range state.Addresses.All(view) {
		o.addBool(addressHeld, slices.Contains(subnet.Floating(), address.IP), name, address.IP)
	}
}
