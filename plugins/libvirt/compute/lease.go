package compute

import (
	"context"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/serve"
)

const dhcpPort = 67

// releaseLeases gives the addresses of an ended guest back to the DHCP server of its network. libvirt does not do that,
// and each instance has a new MAC address, so replacements would use up the network's range. After a failure the lease
// expires by itself.
func releaseLeases(ctx context.Context, api *libvirt.Libvirt, m *machine) {
	for _, i := range m.definition.Devices.Interfaces {
		if i.Source == nil || i.Source.Network == nil || i.MAC == nil {
			continue
		}
		var leases []libvirt.NetworkDhcpLease
		network, err := api.NetworkLookupByName(i.Source.Network.Network)
		if err == nil {
			leases, _, err = api.NetworkGetDhcpLeases(network, libvirt.OptString{i.MAC.Address}, 1, 0)
		}
		for _, lease := range leases {
			err = errors.Join(err, releaseLease(ctx, i.MAC.Address, lease))
		}
		if err != nil {
			serve.Logger("libvirt").Warn("cannot release a DHCP lease", "instance", m.record.ID, "error", err)
		}
	}
}

// releaseLease sends the message DHCPRELEASE of RFC 2131 to the node's own address on the network.
func releaseLease(ctx context.Context, mac string, lease libvirt.NetworkDhcpLease) error {
	client, err := netip.ParseAddr(lease.Ipaddr)
	if err != nil || !client.Is4() {
		return err
	}
	own, err := bridgeAddress(lease.Iface)
	if err != nil {
		return err
	}
	server, addressErr := netip.ParseAddr(own)
	hardware, macErr := net.ParseMAC(mac)
	id, idErr := hex.DecodeString(strings.ReplaceAll(strings.Join(lease.Clientid, ""), ":", ""))
	if err := errors.Join(addressErr, macErr, idErr); err != nil {
		return err
	}
	const optionType, optionServer, optionClient, optionEnd, typeRelease = 53, 54, 61, 255, 7
	header := make([]byte, 240)
	copy(header, []byte{1, 1, 6}) // a request with an Ethernet address
	copy(header[12:], client.AsSlice())
	copy(header[28:], hardware)
	copy(header[236:], []byte{99, 130, 83, 99}) // options follow
	message := slices.Concat(header, []byte{optionType, 1, typeRelease, optionServer, 4}, server.AsSlice())
	if len(id) > 0 {
		message = slices.Concat(message, []byte{optionClient, byte(len(id))}, id)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "udp4", netip.AddrPortFrom(server, dhcpPort).String())
	if err != nil {
		return err
	}
	_, err = conn.Write(append(message, optionEnd))
	return errors.Join(err, conn.Close())
}

// checkAddressIsFree refuses a guest that has got the address of a running one. The checks of the new instance could
// reach the old one, and the requests for the old one the new one.
func (t *target) checkAddressIsFree(ctx context.Context, m *machine, ip netip.Addr) error {
	all, err := t.listAll(ctx)
	for _, other := range all {
		for _, address := range other.record.Addresses {
			if other.record.ID != m.record.ID && other.state == libvirt.DomainRunning &&
				strings.HasPrefix(address, ip.String()+":") {
				return sdk.InvalidConfig("artifact.source",
					"the guest has got the address %s, which the instance %s has: the image must not "+
						"have a fixed address, its /etc/machine-id must be empty, and /var/lib/dbus/machine-id must not exist",
					ip, other.record.ID)
			}
		}
	}
	return err
}
