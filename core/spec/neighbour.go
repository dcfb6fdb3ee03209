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

// What a service declares about other services: whose address it uses (service.NAME.address), who may call it, and
// which ones must serve before it starts.

// serviceValues returns the value of service in an expression: for each service that the expression names, its address
// and URL.
func serviceValues(refs []hcl.Traversal) cty.Value {
	services := map[string]cty.Value{}
	for _, ref := range refs {
		if name, ok := attributeOf(ref); ok && ref.RootName() == rootService {
			address := marked(core.AddressPlaceholder(name))
			services[name] = cty.ObjectVal(map[string]cty.Value{
				"address": cty.StringVal(address), "url": cty.StringVal("http://" + address),
			})
		}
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
	if err := core.CheckName("service", name); err != nil {
		return sentence(err.Error())
	}
	attribute, ok := attributeOf(ref[1:])
	if !ok || attribute != "address" && attribute != "url" {
		return fmt.Sprintf("Write service.%[1]s.address for host:port, or service.%[1]s.url for an http URL.", name)
	}
	return ""
}

// calledBy returns the services whose address a text uses, sorted. The text has the form for drivers.
func calledBy(text string) (services []string) {
	core.ReplaceAddresses(text, func(service string) string {
		if core.CheckName("service", service) == nil {
			services = append(services, service)
		}
		return ""
	})
	slices.Sort(services)
	return slices.Compact(services)
}

// neighbours reads allow_from and depends_on.
func (s *serviceDecoder) neighbours() {
	if list, ok := s.names("allow_from"); ok {
		s.spec.AllowFrom = list
	}
	s.spec.DependsOn, _ = s.names("depends_on")
}

// names reads a list of strings, which is not nil if it is given.
func (f *fields) names(attribute string) ([]string, bool) {
	v, _, ok := f.value(attribute, cty.List(cty.String))
	if !ok {
		return nil, false
	}
	list := []string{}
	for it := v.ElementIterator(); it.Next(); {
		if _, name := it.Element(); !name.IsNull() {
			list = append(list, name.AsString())
		}
	}
	return list, true
}

func (s *serviceChecker) neighbours() {
	for _, name := range s.spec.AllowFrom {
		s.checkName("service", name, "service", s.name, "allow_from")
	}
	for _, name := range s.spec.DependsOn {
		s.checkName("service", name, "service", s.name, "depends_on")
		if name == s.name {
			s.fault("Depends on itself", "A service that waits for itself would never start.", "depends_on")
		}
	}
}

// normaliseNeighbours derives Calls, and sorts the lists of services.
func normaliseNeighbours(s *core.Spec) {
	if s.AllowFrom != nil {
		s.AllowFrom = slices.Compact(slices.Sorted(slices.Values(s.AllowFrom)))
		if s.AllowFrom == nil {
			s.AllowFrom = []string{}
		}
	}
	s.DependsOn = slices.Compact(slices.Sorted(slices.Values(s.DependsOn)))
	var called []string
	for _, value := range s.Env {
		called = append(called, calledBy(value)...)
	}
	for _, m := range s.Mounts {
		called = append(called, m.Calls...)
	}
	for i := range s.Tasks {
		called = append(called, calledBy(strings.Join(s.Tasks[i].Command, "\x00"))...)
	}
	var config map[string]any
	if json.Unmarshal(s.Compute.Config, &config) == nil {
		for _, name := range core.ExpandedAttributes {
			eachString(config[name], func(text string) { called = append(called, calledBy(text)...) })
		}
	}
	slices.Sort(called)
	calls := s.Calls
	s.Calls = nil
	for _, service := range slices.Compact(called) {
		call := core.Call{Service: service}
		if i := slices.IndexFunc(calls, func(c core.Call) bool { return c.Service == service }); i >= 0 {
			call = calls[i]
		}
		s.Calls = append(s.Calls, call)
	}
}

func (f *flattener) neighbours(s *core.Spec) {
	for _, c := range s.Calls {
		f.add("calls"+step(c.Service), "through its link")
	}
	if s.AllowFrom != nil {
		f.add("allow_from", "["+strings.Join(s.AllowFrom, ", ")+"]")
	}
	if len(s.DependsOn) > 0 {
		f.add("depends_on", "["+strings.Join(s.DependsOn, ", ")+"]")
	}
}
