package compute

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/serve"
)

// firstGuestPort is the number of the first port that has none in its declaration.
const firstGuestPort = 8080

// humanMonitor is libvirt's flag for a command of QEMU's text monitor.
const humanMonitor = 1

// numberPorts returns the numbers of an instance's ports in the guest.
func numberPorts(ports []sdk.Port) map[string]int {
	numbers, taken := map[string]int{}, map[int]bool{}
	for _, p := range ports {
		taken[p.Number] = true
	}
	for _, p := range ports {
		for n := firstGuestPort; p.Number == 0; n++ {
			if !taken[n] {
				p.Number, taken[n] = n, true
			}
		}
		numbers[p.Name] = p.Number
	}
	return numbers
}

// macOf returns a locally administered MAC address for a domain. libvirt's own have only 24 random bits, so those of
// several nodes would collide.
func macOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	sum[0] = 0x52
	return net.HardwareAddr(sum[:6]).String()
}

func (t *target) defineInterface(name string) libvirtxml.DomainInterface {
	var source libvirtxml.DomainInterfaceSource
	switch {
	case t.config.Network != "":
		source.Network = &libvirtxml.DomainInterfaceSourceNetwork{Network: t.config.Network}
	case t.config.Bridge != "":
		source.Bridge = &libvirtxml.DomainInterfaceSourceBridge{Bridge: t.config.Bridge}
	default:
		source.User = &libvirtxml.DomainInterfaceSourceUser{}
	}
	return libvirtxml.DomainInterface{
		Source: &source, MAC: &libvirtxml.DomainInterfaceMAC{Address: macOf(name)},
		Model: &libvirtxml.DomainInterfaceModel{Type: "virtio"},
		ROM:   &libvirtxml.DomainROM{Enabled: "no"}, // a guest must not boot from the network
	}
}

// forwardPort makes QEMU listen on a free port of the node. QEMU tries the ports itself, so no other program can take
// one between the choice and its use.
func (t *target) forwardPort(api *libvirt.Libvirt, domain libvirt.Domain, guestPort int) (string, error) {
	ports := t.config.PortRange
	for _, n := range rand.Perm(ports.last - ports.first + 1) {
		address := netip.AddrPortFrom(t.config.Address, uint16(ports.first+n))
		problem, err := api.QEMUDomainMonitorCommand(domain,
			fmt.Sprintf("hostfwd_add hostnet0 tcp:%s-:%d", address, guestPort), humanMonitor)
		if err != nil {
			return "", err
		}
		if problem == "" {
			if err := raiseBacklog(domain.Name, address); err != nil {
				serve.Logger("libvirt").
					Warn("a forwarded port may reset connections that arrive together; give the target a network or a bridge",
						"domain", domain.Name, "address", address, "error", err)
			}
			return address.String(), nil
		}
		if !strings.Contains(problem, "host forwarding rule") {
			return "", fmt.Errorf("forward a port: %s", strings.TrimSpace(problem))
		}
	}
	return "", sdk.Unavailable(0, "no port of port_range %d-%d is free on %s", ports.first, ports.last, t.config.Address)
}

// awaitAddress waits until a guest has an address, and records it. It also returns if the guest ends.
func (t *target) awaitAddress(ctx context.Context, m *machine) error {
	limit := time.Duration(t.config.AddressTimeout)
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); {
		var done bool
		err := t.call(ctx, readTimeout, func(api *libvirt.Libvirt) error {
			ip, err := findAddress(api, m.domain, libvirt.DomainInterfaceAddressesSrcLease,
				libvirt.DomainInterfaceAddressesSrcAgent)
			if err != nil {
				return err
			}
			done = ip.IsValid()
			if !done {
				done, err = hasEnded(api, m.domain)
				return err
			}
			if err := t.checkAddressIsFree(ctx, m, ip); err != nil {
				return err
			}
			m.record.Addresses = map[string]string{}
			for name, number := range m.record.Ports {
				m.record.Addresses[name] = netip.AddrPortFrom(ip, uint16(number)).String()
			}
			return m.saveRecord(api)
		})
		if err != nil || done {
			return err
		}
		if err := retry.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
	return sdk.InvalidConfig("",
		"the guest has no IPv4 address after %s: it needs a DHCP lease of a libvirt network, or qemu-guest-agent%s",
		limit, lastConsoleLine(m.record.Dir))
}

// findAddress returns the IPv4 address of the interface that the driver has defined, or the zero address. The agent
// also reports other interfaces of the guest, such as docker0.
func findAddress(
	api *libvirt.Libvirt, domain libvirt.Domain, sources ...libvirt.DomainInterfaceAddressesSource,
) (netip.Addr, error) {
	for _, source := range sources {
		interfaces, err := api.DomainInterfaceAddresses(domain, uint32(source), 0)
		if err != nil && !isAnswer(err) { // the agent may not run yet
			return netip.Addr{}, err
		}
		for _, i := range interfaces {
			if len(i.Hwaddr) == 0 || !strings.EqualFold(i.Hwaddr[0], macOf(domain.Name)) {
				continue
			}
			for _, a := range i.Addrs {
				if ip, err := netip.ParseAddr(a.Addr); err == nil && ip.Is4() && ip.IsGlobalUnicast() {
					return ip, nil
				}
			}
		}
	}
	return netip.Addr{}, nil
}

// nodeAddress returns the address at which guests reach the node. It fails if their network cannot be used.
func (t *target) nodeAddress(api *libvirt.Libvirt) (string, error) {
	switch c := t.config; {
	case c.Bridge != "":
		return bridgeAddress(c.Bridge)
	case c.Network != "":
		return networkAddress(api, c.Network)
	case c.Address.IsLoopback():
		return sdk.NoNodeAddress, nil
	}
	l, err := net.Listen("tcp4", netip.AddrPortFrom(t.config.Address, 0).String())
	if err != nil {
		return "", sdk.Unavailable(0, "address must be an address of this node: %w", err)
	}
	return t.config.Address.String(), l.Close()
}

func networkAddress(api *libvirt.Libvirt, name string) (string, error) {
	network, err := api.NetworkLookupByName(name)
	if err != nil {
		return "", err
	}
	active, err := api.NetworkIsActive(network)
	if err != nil {
		return "", err
	}
	if active == 0 {
		return "", fmt.Errorf("network %q is not active: run virsh net-start %[1]s and virsh net-autostart %[1]s", name)
	}
	bridge, err := api.NetworkGetBridgeName(network)
	if isAnswer(err) {
		return sdk.NoNodeAddress, nil // a network without a bridge, such as macvtap
	}
	if err != nil {
		return "", err
	}
	return bridgeAddress(bridge)
}

func bridgeAddress(name string) (string, error) {
	bridge, err := net.InterfaceByName(name)
	if err != nil {
		return "", sdk.Unavailable(0, "bridge %q: %w", name, err)
	}
	addresses, err := bridge.Addrs()
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.To4() != nil {
			return network.IP.String(), nil
		}
	}
	return sdk.NoNodeAddress, err
}
