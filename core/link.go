package core

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// A link is a route of a service for the instances of other services. On every node it has a listener of its own, which
// is for the instances of that node. Links exist since LevelDelivery.
//
// The main link of a service leads to its LinkPort, and records what the callers need. Port links lead to the other
// ports that they need, since LevelResilience.

// Link says who calls a service through a link.
type Link struct {
	Callers []string `json:"callers"` // services, sorted
	// Revision is the only one that the link leads to; 0: the one that has the traffic.
	Revision int `json:"revision,omitempty"`
	// Ports are the ports that callers use as ServicePorts, sorted. Each has a port link with its name.
	Ports []string `json:"ports,omitempty"`
	// Named means that a caller has the service in Spec.Names. Each CalledNumber then has a port link with that number.
	Named bool `json:"named,omitempty"`
	// LastPort is the port to which the main link has led. It keeps that port if the service has no LinkPort any more,
	// which is allowed once there are port links.
	LastPort string `json:"last_port,omitempty"`
}

// HasPortLinks reports whether callers need more than the main link.
func (l *Link) HasPortLinks() bool { return l.Named || len(l.Ports) > 0 }

// Call is a service that the instances of another service call through a link.
type Call struct {
	Service string `json:"service"`
	// Revision is the one that is called; 0: the one that has the traffic. See pin.go.
	Revision int `json:"revision,omitempty"`
}

// Link is the name of the main link that the call uses.
func (c *Call) Link() string {
	if c.Revision == 0 {
		return LinkName(c.Service)
	}
	return fmt.Sprintf("%s.%d", LinkName(c.Service), c.Revision)
}

// LinkDriver is the traffic driver of all links. Its targets for links are called LinkTarget, or begin with it: a node
// has one for each address at which its instances reach it. instard opens them itself.
const (
	LinkDriver = "proxy"
	LinkTarget = "instar-links"
)

// IsLinkTarget reports whether a target of LinkDriver has the links, and no other routes.
func IsLinkTarget(name string) bool {
	return name == LinkTarget || strings.HasPrefix(name, LinkTarget+"-")
}

// LinkName is the name of a service's link. The dot makes it different from all names of declared routes.
func LinkName(service string) string { return "service." + service }

// PortLinkName is the name of the port link for one of Link.Ports: "service.db:ports.admin".
func PortLinkName(main, port string) string { return main + ":ports." + port }

// NumberLinkName is the name of the port link for a CalledNumber: "service.db:5432".
func NumberLinkName(main string, number int) string { return main + ":" + strconv.Itoa(number) }

// SplitNumberLink returns the parts of a NumberLinkName; false for all other routes.
func SplitNumberLink(name string) (main string, number uint16, ok bool) {
	main, port, _ := strings.Cut(name, ":")
	n, err := strconv.ParseUint(port, 10, 16)
	return main, uint16(n), err == nil
}

// CalledNumber returns the number at which callers with a name for the service reach the port; 0: they do not.
func (p Port) CalledNumber() int { return cmp.Or(p.CalledAt, p.Number) }

// LinkPort returns the port at which other services call the instances of a spec: the only one, the only one that has
// routes, or the one called http. Empty: there is none.
func (s *Spec) LinkPort() string {
	if len(s.Ports) == 1 {
		return s.Ports[0].Name
	}
	routed := ""
	for i := range s.Routes {
		if port := s.Routes[i].Port; s.Routes[i].Link == nil && port != routed {
			if routed != "" {
				routed = ""
				break
			}
			routed = port
		}
	}
	if routed != "" {
		return routed
	}
	for _, p := range s.Ports {
		if p.Name == "http" {
			return p.Name
		}
	}
	return ""
}
