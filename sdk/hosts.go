package sdk

import (
	"net/netip"
	"regexp"
)

// InsteadOfNames is the advice for a user whose instances cannot get InstanceSpec.Hosts.
const InsteadOfNames = "instead of names, give the program service.NAME.host and service.NAME.port in env"

// maxHostName is the length of the longest name in DNS.
const maxHostName = 253

var hostName = regexp.MustCompile(`^[a-z0-9_][a-z0-9_-]{0,62}(\.[a-z0-9_][a-z0-9_-]{0,62})*$`)

// IsHostName reports whether a name is valid in InstanceSpec.Hosts: labels of lower-case letters, digits, - and _, with
// dots between them.
func IsHostName(name string) bool { return len(name) <= maxHostName && hostName.MatchString(name) }

// CheckHosts validates InstanceSpec.Hosts, so that a driver can write them into a hosts file. The error is
// InvalidConfig.
func CheckHosts(hosts map[string]string) error {
	for name, address := range hosts {
		if !IsHostName(name) {
			return InvalidConfig("names", "%q is not a valid host name (example: db)", name)
		}
		parsed, err := netip.ParseAddr(address)
		if err != nil || !parsed.Is4() {
			return InvalidConfig("names", "%q, the address of %s, is not an IPv4 address", address, name)
		}
	}
	return nil
}
