package docker

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"

	"github.com/instarhq/instar/sdk"
)

// hostGateway is the engine's word for the address of its machine.
const hostGateway = "host-gateway"

// maxHostname is the kernel's limit.
const maxHostname = 64

var hostRE = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}$`)

// tune adds the attributes that affect only the container itself.
func (p *plan) tune(config *container.Config, host *container.HostConfig) error {
	c := &p.cfg
	if c.Hostname != "" && (!hostRE.MatchString(c.Hostname) || len(c.Hostname) > maxHostname) {
		return sdk.InvalidConfig("hostname", "%q is not a valid host name of at most %d characters", c.Hostname, maxHostname)
	}
	config.Hostname = c.Hostname
	if c.ShmSize != "" {
		size, err := units.RAMInBytes(c.ShmSize)
		if err != nil || size <= 0 {
			return sdk.InvalidConfig("shm_size", "%q is not a valid size (example: 256MiB)", c.ShmSize)
		}
		host.ShmSize = size
	}
	for _, name := range slices.Sorted(maps.Keys(c.Ulimits)) {
		limit, err := units.ParseUlimit(name + "=" + c.Ulimits[name])
		if err != nil {
			return sdk.InvalidConfig("ulimits", `%s is not a valid limit (example: nofile = "1024:4096"): %v`, name, err)
		}
		host.Ulimits = append(host.Ulimits, limit)
	}
	for _, name := range slices.Sorted(maps.Keys(c.ExtraHosts)) {
		address := c.ExtraHosts[name]
		_, err := netip.ParseAddr(address)
		switch {
		case !hostRE.MatchString(name):
			return sdk.InvalidConfig("extra_hosts", "%q is not a valid host name", name)
		case err != nil && address != hostGateway:
			return sdk.InvalidConfig("extra_hosts", "%q is neither an IP address nor %s", address, hostGateway)
		case p.spec.Hosts[name] != "":
			return sdk.InvalidConfig("extra_hosts", "%q is also in the names of the service: remove one of them", name)
		}
		host.ExtraHosts = append(host.ExtraHosts, name+":"+address)
	}
	return nil
}
