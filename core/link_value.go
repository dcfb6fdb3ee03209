package core

import (
	"slices"
	"strings"
)

// ServiceValue is what an instance learns about a service that it calls, such as service.db.host. It stands as a
// placeholder in env, commands and configs, and the agent of the instance's node replaces it.
type ServiceValue struct {
	Service   string           `json:"service"`
	Attribute ServiceAttribute `json:"attribute"`
	Port      string           `json:"port,omitempty"` // with ServicePorts: the name of a port
}

// ServiceAttribute is the kind of a ServiceValue.
type ServiceAttribute string

// The attributes of a called service. All but ServiceAddress exist since LevelResilience.
const (
	ServiceAddress ServiceAttribute = "address" // host:port of its main link
	ServiceHost    ServiceAttribute = "host"    // of all its links
	ServicePort    ServiceAttribute = "port"    // of its main link
	ServicePorts   ServiceAttribute = "ports"   // the port of the link to one of its ports
)

// ParseServiceValue reads what String returns. It does not check the names.
func ParseServiceValue(text string) (ServiceValue, bool) {
	parts := strings.Split(text, ".")
	if len(parts) < 3 || parts[0] != "service" {
		return ServiceValue{}, false
	}
	v := ServiceValue{Service: parts[1], Attribute: ServiceAttribute(parts[2])}
	if v.Attribute == ServicePorts && len(parts) == 4 {
		v.Port = parts[3]
		return v, v.Port != ""
	}
	return v, len(parts) == 3 && slices.Contains([]ServiceAttribute{ServiceAddress, ServiceHost, ServicePort}, v.Attribute)
}

// String returns the value as it is declared: "service.db.ports.admin".
func (v ServiceValue) String() string {
	text := "service." + v.Service + "." + string(v.Attribute)
	if v.Port != "" {
		text += "." + v.Port
	}
	return text
}

// Placeholder stands for the value in a text.
func (v ServiceValue) Placeholder() string { return "${" + v.String() + "}" }

// AddressPlaceholder is the placeholder for ServiceAddress.
func AddressPlaceholder(service string) string {
	return ServiceValue{Service: service, Attribute: ServiceAddress}.Placeholder()
}

// ExpandedAttributes are the attributes of a compute block in which placeholders are replaced, like in env. In other
// attributes a literal ${ needs no escape.
var ExpandedAttributes = []string{"command", "entrypoint"}

// ReplaceServiceValues replaces the placeholder of every ServiceValue in a text. $${ is a literal ${ and stays, like
// all other placeholders.
func ReplaceServiceValues(text string, replace func(ServiceValue) string) string {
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
		value, isValue := ParseServiceValue(name)
		if strings.HasSuffix(before, "$") || !closed || !isValue {
			out.WriteString("${")
			text = after
			continue
		}
		out.WriteString(replace(value))
		text = rest
	}
}

// ReplaceAddresses is ReplaceServiceValues for ServiceAddress alone.
func ReplaceAddresses(text string, address func(service string) string) string {
	return ReplaceServiceValues(text, func(v ServiceValue) string {
		if v.Attribute != ServiceAddress {
			return v.Placeholder()
		}
		return address(v.Service)
	})
}

// CalledPorts returns the ports of a service that the spec uses as ServicePorts, sorted.
func (s *Spec) CalledPorts(service string) (ports []string) {
	for _, v := range s.ServiceValues {
		if v.Service == service && v.Attribute == ServicePorts {
			ports = append(ports, v.Port)
		}
	}
	return ports
}

// HasNameFor reports whether one of Names leads to a service.
func (s *Spec) HasNameFor(service string) bool {
	for _, named := range s.Names {
		if named == service {
			return true
		}
	}
	return false
}

// NeedsLinkPort reports whether the spec needs the LinkPort of a service that it calls.
func (s *Spec) NeedsLinkPort(service string) bool {
	if !s.HasNameFor(service) && len(s.CalledPorts(service)) == 0 {
		return true
	}
	return slices.ContainsFunc(s.ServiceValues, func(v ServiceValue) bool {
		return v.Service == service && (v.Attribute == ServiceAddress || v.Attribute == ServicePort)
	})
}
