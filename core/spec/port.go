package spec

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var portSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "number"}, {Name: "called_at"}, {Name: "early"}, {Name: "http"}, {Name: "direct"}, {Name: "prefer"},
}}

func (s *serviceDecoder) readPorts() {
	s.each("port", func(name string, block *hcl.Block) {
		f := s.read(block, portSchema, s.at("port", name)...)
		s.places.put(block.LabelRanges[0], s.at("port", name, "name")...)
		s.spec.Ports = append(s.spec.Ports, core.Port{
			Name: name, Number: int(f.integer("number", 0)), CalledAt: int(f.integer("called_at", 0)),
			Early: f.flag("early"), HTTP: f.flag("http"), Direct: f.flag("direct"),
			Prefer: core.Preference(f.text("prefer", "")),
		})
		s.ports = append(s.ports, name)
	})
}

// portOf reads the attribute port, which a service with one port may leave out.
func (s *serviceDecoder) portOf(f *fields) string {
	if f.given("port") {
		return f.text("port", "")
	}
	if len(s.ports) == 1 {
		return s.ports[0]
	}
	advice := `The service has no port. Add port "http" {}.`
	if len(s.ports) > 1 {
		advice = fmt.Sprintf("The service has several ports: %s. Choose one with port = …", names(s.ports))
	}
	f.require("port", advice)
	return ""
}

func (s *serviceChecker) ports() {
	seen, numbers := map[string]bool{}, map[int]string{}
	for _, p := range s.spec.Ports {
		s.checkName("port", p.Name, "service", s.name, "port", p.Name, "name")
		if seen[p.Name] {
			s.fault("Declared twice", fmt.Sprintf("The service has two ports named %q.", p.Name), "port", p.Name)
		}
		seen[p.Name] = true
		if p.Number < 0 || p.Number > 65535 {
			s.fault("Out of range",
				fmt.Sprintf("The number of a port must be between 1 and 65535, or 0 to let the driver choose one; not %d.",
					p.Number), "port", p.Name, "number")
		}
		if other, twice := numbers[p.Number]; twice && p.Number != 0 {
			s.fault("Declared twice", fmt.Sprintf("The port %q already has the number %d.", other, p.Number), "port",
				p.Name, "number")
		}
		numbers[p.Number] = p.Name
		s.preference(p.Prefer, "port", p.Name, "prefer")
		s.directPort(p)
	}
	s.calledNumbers()
}

// calledNumbers checks called_at.
func (s *serviceChecker) calledNumbers() {
	taken := map[int]string{}
	for _, p := range s.spec.Ports {
		if p.CalledAt == 0 {
			taken[p.Number] = p.Name
		}
	}
	for _, p := range s.spec.Ports {
		switch {
		case p.CalledAt == 0:
			continue
		case p.CalledAt < 0 || p.CalledAt > 65535:
			s.fault("Out of range", fmt.Sprintf("The number of a port must be between 1 and 65535, not %d.", p.CalledAt),
				"port", p.Name, "called_at")
		case taken[p.CalledAt] != "":
			s.fault("Declared twice", fmt.Sprintf("The port %q is already called at %d.", taken[p.CalledAt], p.CalledAt),
				"port", p.Name, "called_at")
		}
		taken[p.CalledAt] = p.Name
	}
}

func (s *serviceChecker) hasPort(name string) bool {
	return slices.ContainsFunc(s.spec.Ports, func(p core.Port) bool { return p.Name == name })
}

func (s *serviceChecker) unknownPort(name string) string {
	known := make([]string, 0, len(s.spec.Ports))
	for _, p := range s.spec.Ports {
		known = append(known, p.Name)
	}
	if name == "" {
		return "The attribute port is missing."
	}
	return fmt.Sprintf("The service has no port %q.%s", name, suggest(name, known))
}

func (f *flattener) ports(s *core.Spec) {
	for _, p := range s.Ports {
		number := "any"
		if p.Number != 0 {
			number = strconv.Itoa(p.Number)
		}
		f.word("port"+step(p.Name), number)
		if p.CalledAt != 0 {
			f.word("port"+step(p.Name)+".called_at", strconv.Itoa(p.CalledAt))
		}
		if p.Early {
			f.word("port"+step(p.Name)+".early", "true")
		}
		if p.HTTP {
			f.word("port"+step(p.Name)+".http", "true")
		}
		if p.Direct {
			f.word("port"+step(p.Name)+".direct", "true")
		}
		f.word("port"+step(p.Name)+".prefer", string(p.Prefer))
	}
}
