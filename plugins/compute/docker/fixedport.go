package docker

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/docker/go-connections/nat"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/instarhq/instar/sdk"
)

// fixedPorts is an entry of publish. A range has several ports.
type fixedPorts struct{ ports []fixedPort }

// fixedPort is a port of the machine that leads to a container without a route.
type fixedPort struct {
	address        netip.Addr // zero: all addresses
	outside, inner network.Port
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *fixedPorts) UnmarshalText(text []byte) error {
	invalid := fmt.Errorf("%q is not valid: write [IP:]PORT:PORT-IN-CONTAINER[/udp] (example: 53:5353/udp)", text)
	mappings, err := nat.ParsePortSpec(string(text))
	if err != nil {
		return invalid
	}
	for _, m := range mappings {
		var port fixedPort
		port.address, _ = netip.ParseAddr(m.Binding.HostIP) // it is valid or empty
		port.outside, err = network.ParsePort(m.Binding.HostPort + "/" + m.Port.Proto())
		if err == nil {
			port.inner, err = network.ParsePort(string(m.Port))
		}
		if err != nil || port.outside.Num() == 0 || port.inner.Num() == 0 {
			return invalid
		}
		f.ports = append(f.ports, port)
	}
	return nil
}

// allowedPorts is an entry of allowed_publish.
type allowedPorts struct{ ports network.PortRange }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *allowedPorts) UnmarshalText(text []byte) (err error) {
	a.ports, err = network.ParsePortRange(string(text))
	if err != nil || !slices.Contains([]network.IPProtocol{network.TCP, network.UDP, network.SCTP}, a.ports.Proto()) {
		return fmt.Errorf("%q is not a valid port or range (examples: 25, 53/udp, 10000-10100/udp)", text)
	}
	return nil
}

func (f fixedPort) isIn(a allowedPorts) bool {
	return a.ports.Proto() == f.outside.Proto() && a.ports.Start() <= f.outside.Num() && f.outside.Num() <= a.ports.End()
}

// publishFixed adds the ports of publish.
func (p *plan) publishFixed(config *container.Config, host *container.HostConfig, target targetConfig) error {
	first := p.cfg.firstNetwork()
	if len(p.cfg.Publish) > 0 && (first == networkHost || first == networkNone) {
		return sdk.InvalidConfig("publish", "the engine publishes no ports in the network %s", first)
	}
	for _, entry := range p.cfg.Publish {
		for _, port := range entry.ports {
			if !slices.ContainsFunc(target.AllowedPublish, port.isIn) {
				return notAllowed("publish", port.outside.String())
			}
			if len(p.spec.Command) > 0 || p.spec.Terminal {
				continue // a task runs beside the instance that has the port
			}
			if config.ExposedPorts == nil {
				config.ExposedPorts = network.PortSet{}
			}
			config.ExposedPorts[port.inner] = struct{}{}
			host.PortBindings[port.inner] = append(host.PortBindings[port.inner],
				network.PortBinding{HostIP: port.address, HostPort: strconv.Itoa(int(port.outside.Num()))})
		}
	}
	return nil
}
