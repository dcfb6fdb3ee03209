package spec

import (
	"maps"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// What a service declares about other services: which ones it calls, who may call it, and which ones must serve before
// it starts.

// neighbours reads project, names, allow_from, depends_on and in_order.
func (s *serviceDecoder) neighbours() {
	s.spec.Project = s.text("project", "")
	s.hostNames()
	if list, ok := s.names("allow_from"); ok {
		s.spec.AllowFrom = list
	}
	s.spec.DependsOn, _ = s.names("depends_on")
	s.spec.InOrder = s.flag("in_order")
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
	if s.spec.Project != "" {
		s.checkName("project", s.spec.Project, "service", s.name, "project")
	}
	s.hostNames()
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

// normaliseNeighbours derives Calls and ServiceValues, and sorts the lists of services.
func normaliseNeighbours(s *core.Spec) {
	if s.AllowFrom != nil {
		s.AllowFrom = slices.Compact(slices.Sorted(slices.Values(s.AllowFrom)))
		if s.AllowFrom == nil {
			s.AllowFrom = []string{}
		}
	}
	s.DependsOn = slices.Compact(slices.Sorted(slices.Values(s.DependsOn)))
	s.ServiceValues = serviceValuesOf(s)
	called := slices.AppendSeq(servicesOf(s.ServiceValues), maps.Values(s.Names))
	if len(s.Names) == 0 {
		s.Names, s.ServiceValues = nil, unlessAddresses(s.ServiceValues)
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
	f.word("project", s.Project)
	for _, c := range s.Calls {
		f.add("calls"+step(c.Service), "through its link")
	}
	for _, name := range keysOf(s.Names) {
		f.add("names"+step(name), "service "+s.Names[name])
	}
	if s.AllowFrom != nil {
		f.add("allow_from", "["+strings.Join(s.AllowFrom, ", ")+"]")
	}
	if len(s.DependsOn) > 0 {
		f.add("depends_on", "["+strings.Join(s.DependsOn, ", ")+"]")
	}
	f.word("in_order", when(s.InOrder, "true"))
}
