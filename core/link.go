package core

import (
	"fmt"
	"strings"
)

// A link is a route of a service for the instances of other services. On every node it has a listener of its own, which
// is for the instances of that node. Links exist since LevelDelivery.

// Link says who calls a service through a link.
type Link struct {
	Callers []string `json:"callers"` // services, sorted
	// Revision is the only one that the link leads to; 0: the one that has the traffic.
	Revision int `json:"revision,omitempty"`
}

// Call is a service that the instances of another service call through a link.
type Call struct {
	Service string `json:"service"`
	// Revision is the one that is called; 0: the one that has the traffic. See pin.go.
	Revision int `json:"revision,omitempty"`
}

// Link is the name of the link that the call uses.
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

// AddressPlaceholder stands for host:port of a service's link in env, commands and configs. The agent of an instance's
// node replaces it.
func AddressPlaceholder(service string) string { return "${service." + service + ".address}" }

// ExpandedAttributes are the attributes of a compute block in which placeholders are replaced, like in env. In other
// attributes a literal ${ needs no escape.
var ExpandedAttributes = []string{"command", "entrypoint"}

// ReplaceAddresses replaces every AddressPlaceholder in a text by what address returns for the service. $${ is a
// literal ${ and stays, like all other placeholders.
func ReplaceAddresses(text string, address func(service string) string) string {
	if !strings.Contains(text, "${service.") {
		return text
	}
	var out strings.Builder
	for {
		before, after, found := strings.Cut(text, "${")
		out.WriteString(before)
		if !found {
			return out.String()
		}
		name, rest, closed := strings.Cut(after, "}")
		service, isService := strings.CutPrefix(name, "service.")
		service, isAddress := strings.CutSuffix(service, ".address")
		if strings.HasSuffix(before, "$") || !closed || !isService || !isAddress {
			out.WriteString("${")
			text = after
			continue
		}
		out.WriteString(address(service))
		text = rest
	}
}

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
