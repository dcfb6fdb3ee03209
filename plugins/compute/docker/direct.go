package docker

import (
	"net/netip"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/instarhq/instar/sdk"
)

// directLabel is the label that has sdk.Port.Direct.
func directLabel(port string) string { return labelPrefix + "direct." + port }

// publishDirect lets the engine publish the direct ports at their addresses, and nowhere else.
func (t *target) publishDirect(p *plan, config *container.Config, host *container.HostConfig) error {
	for _, port := range p.spec.Ports {
		if port.Direct == "" {
			continue
		}

		attribute := "port." + port.Name
		at, err := netip.ParseAddrPort(port.Direct)
		if err != nil {
			return sdk.InvalidConfig(attribute, "%q is not an IP address with a port", port.Direct)
		}
		if why := t.whyNotDirect(p); why != "" {
			return sdk.InvalidConfig(attribute, "instar cannot guard a direct port %s; remove direct", why)
		}

		config.Labels[directLabel(port.Name)] = port.Direct
		host.PortBindings[tcpPort(p.ports[port.Name])] = []network.PortBinding{
			{HostIP: at.Addr(), HostPort: strconv.Itoa(int(at.Port()))},
		}
	}
	return nil
}

// whyNotDirect names the place where packets could reach the container without passing the guard of its node.
func (t *target) whyNotDirect(p *plan) string {
	switch info := t.engineInfo(); {
	case !t.isLocal():
		return "with a remote engine"
	case info.rootless:
		return "with a rootless engine"
	case info.podman:
		return "with Podman"
	}

	for _, name := range p.cfg.Networks {
		if name != network.NetworkBridge {
			return "in the network " + name
		}
	}
	return ""
}

// directIP returns the address of a running container with a direct port in the default network, or "".
func (t *target) directIP(c found) string {
	if !c.State.Running || c.NetworkSettings == nil || t.isBridgeDivided.Load() {
		return ""
	}
	joined := c.NetworkSettings.Networks[network.NetworkBridge]
	if joined == nil || !joined.IPAddress.Is4() {
		return ""
	}

	for name := range portsOf(c.Config.Labels) {
		if c.Config.Labels[directLabel(name)] != "" {
			return joined.IPAddress.String()
		}
	}
	return ""
}
