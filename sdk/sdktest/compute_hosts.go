package sdktest

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

var computeHosts = []computeCheck{
	{"hosts/given", "the hosts file of the instance has its names, and still has localhost", func(c *computeRun) {
		c.needsCapability(sdk.CapHosts)
		c.needs(c.ShowsHosts != nil, "ShowsHosts")
		if c.Written == nil {
			c.needsCapability(sdk.CapLogs)
		}
		spec := c.spec()
		spec.Config = c.ShowsHosts
		spec.Hosts = map[string]string{"db": "127.78.0.1", "my_cache.internal": "127.78.0.2"}
		c.create(spec)
		eventually(c, c.patience(), "the instance has written a hosts file with its names", func() bool {
			lines := c.written(spec.ID)
			for name, address := range spec.Hosts {
				if !slices.Equal(addressesOf(name, lines), []string{address}) {
					return false
				}
			}
			return len(addressesOf("localhost", lines)) > 0
		})
	}},
	{"hosts/invalid", "an invalid name or address is InvalidConfig and leaves nothing", func(c *computeRun) {
		c.needsCapability(sdk.CapHosts)
		for name, address := range map[string]string{"two\nlines": "127.78.0.1", "db": "elsewhere"} {
			spec := c.spec()
			spec.Hosts = map[string]string{name: address}
			_, err := c.Driver.Create(c.Context(), spec)
			wantCode(c, err, sdk.CodeInvalidConfig, "Create with the host %q at %q", name, address)
			c.nothingOf(spec.ID)
		}
	}},
}

// addressesOf returns the addresses of a name in the lines of a hosts file.
func addressesOf(name string, lines []string) (addresses []string) {
	for _, line := range lines {
		entry, _, _ := strings.Cut(line, "#")
		fields := strings.Fields(entry)
		if len(fields) > 1 && slices.Contains(fields[1:], name) {
			addresses = append(addresses, fields[0])
		}
	}
	return addresses
}
