package spec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// serviceURL is the attribute of a service that is its address with http:// before it.
const serviceURL = "url"

// serviceValues returns the value of service in an expression: the attributes of each service that it names.
func serviceValues(refs []hcl.Traversal) cty.Value {
	holder := func(service string, attribute core.ServiceAttribute, port string) cty.Value {
		return cty.StringVal(marked(core.ServiceValue{Service: service, Attribute: attribute, Port: port}.Placeholder()))
	}
	ports := map[string]map[string]cty.Value{} // by service
	for _, ref := range refs {
		name, ok := attributeOf(ref)
		if !ok || ref.RootName() != rootService {
			continue
		}
		if ports[name] == nil {
			ports[name] = map[string]cty.Value{}
		}
		port, ok := attributeOf(ref[2:])
		if ok {
			ports[name][port] = holder(name, core.ServicePorts, port)
		}
	}
	services := map[string]cty.Value{}
	for name := range ports {
		address := holder(name, core.ServiceAddress, "")
		services[name] = cty.ObjectVal(map[string]cty.Value{
			serviceURL:                  cty.StringVal("http://" + address.AsString()),
			string(core.ServiceAddress): address,
			string(core.ServiceHost):    holder(name, core.ServiceHost, ""),
			string(core.ServicePort):    holder(name, core.ServicePort, ""),
			string(core.ServicePorts):   cty.ObjectVal(ports[name]),
		})
	}
	return cty.ObjectVal(services)
}

// checkServiceReference says what is wrong with a reference to a service; empty: nothing.
func checkServiceReference(ref hcl.Traversal, holders *placeholders) string {
	if holders == nil {
		return "The address of a service is known only when an instance is created, so it can be used only in env, " +
			"in commands and in the data of a config."
	}
	name, named := attributeOf(ref)
	if !named {
		return `"service" is not a value by itself: write service.NAME.address or service.NAME.url.`
	}
	err := core.CheckName("service", name)
	if err != nil {
		return sentence(err.Error())
	}
	attribute, _ := attributeOf(ref[1:])
	port, hasPort := attributeOf(ref[2:])
	switch core.ServiceAttribute(attribute) {
	case serviceURL, core.ServiceAddress, core.ServiceHost, core.ServicePort:
		if !hasPort {
			return ""
		}
	case core.ServicePorts:
		if core.CheckName("port", port) == nil {
			return ""
		}
	}
	return fmt.Sprintf("Write service.%s.address for host:port, .url for an http URL, .host and .port for the parts of "+
		"the address, or .ports.NAME for another port.", name)
}

// serviceValuesIn returns the values of services that a text uses, sorted. The text has the form for drivers.
func serviceValuesIn(text string) (values []core.ServiceValue) {
	core.ReplaceServiceValues(text, func(v core.ServiceValue) string {
		if core.CheckName("service", v.Service) == nil && (v.Port == "" || core.CheckName("port", v.Port) == nil) {
			values = append(values, v)
		}
		return ""
	})
	return sortedValues(values)
}

// serviceValuesOf returns the values of services that a spec uses, sorted.
func serviceValuesOf(s *core.Spec) (values []core.ServiceValue) {
	add := func(text string) { values = append(values, serviceValuesIn(text)...) }
	for _, value := range s.Env {
		add(value)
	}
	for _, m := range s.Mounts {
		values = append(values, m.ServiceValues...)
		if len(m.ServiceValues) == 0 {
			for _, service := range m.Calls {
				values = append(values, core.ServiceValue{Service: service, Attribute: core.ServiceAddress})
			}
		}
	}
	for i := range s.Tasks {
		add(strings.Join(s.Tasks[i].Command, "\x00"))
	}
	var config map[string]any
	if json.Unmarshal(s.Compute.Config, &config) == nil {
		for _, name := range core.ExpandedAttributes {
			eachString(config[name], add)
		}
	}
	return sortedValues(values)
}

func sortedValues(values []core.ServiceValue) []core.ServiceValue {
	return slices.Compact(sorted(values, func(a, b core.ServiceValue) int {
		return strings.Compare(a.String(), b.String())
	}))
}

// unlessAddresses returns nil if all values are addresses. Those are not listed, so that a declaration of an earlier
// version keeps its digest.
func unlessAddresses(values []core.ServiceValue) []core.ServiceValue {
	if !slices.ContainsFunc(values, func(v core.ServiceValue) bool { return v.Attribute != core.ServiceAddress }) {
		return nil
	}
	return values
}

// servicesOf returns the services of values, sorted.
func servicesOf(values []core.ServiceValue) (services []string) {
	for _, v := range values {
		services = append(services, v.Service)
	}
	slices.Sort(services)
	return slices.Compact(services)
}
