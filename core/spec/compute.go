package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var targetSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "target"}}}

func (s *serviceDecoder) compute() {
	block := s.one("compute")
	if block == nil {
		s.require("compute block", `A service needs a driver that runs it, for example compute "process" { … }.`)
		return
	}
	s.places.put(block.DefRange, s.at("compute")...)
	driver := block.Labels[0]
	content, remain, diags := block.Body.PartialContent(targetSchema)
	s.add(diags)
	f := &fields{evaluation: s.evaluation, path: s.at("compute"), content: content, body: block.DefRange}
	s.spec.Compute = core.Compute{Driver: driver, Target: f.text("target", "")}
	s.spec.Compute.Config = s.driverBody(remain, core.DriverCompute, driver, block.LabelRanges[0],
		&placeholders{ports: s.ports}, s.at("compute", "config"))
}

// driverBody decodes the body of a driver's block by the driver's workload schema.
func (s *serviceDecoder) driverBody(
	body hcl.Body, kind core.DriverKind, name string, label hcl.Range, holders *placeholders, at []string,
) []byte {
	r := s.reader(holders, func(name string) bool { return slices.Contains(core.ExpandedAttributes, name) })
	if holders != nil {
		eval := r.eval
		r.eval = func(attribute string, expr hcl.Expression) (cty.Value, hcl.Diagnostics) {
			holders.secrets = nil
			if takesSecrets(s.schemas, name, attribute) {
				holders.secrets = namesIn(s.scope.references(expr), rootSecret)
			}
			return eval(attribute, expr)
		}
	}

	if attributes, _ := body.JustAttributes(); attributes != nil {
		for attr := range attributes {
			s.places.put(attributes[attr].Expr.Range(), below(at, attr)...)
		}
	}
	if s.schemas == nil {
		config, diags := decodeAnyBody(body, r)
		s.add(diags)
		return config
	}
	driver, ok := s.schemas.Driver(kind, name)
	if !ok {
		s.addError("Unknown driver", unknownDriver(s.schemas, kind, name), label)
		return nil
	}
	config, diags := decodeBody(body, driver.Workload, r)
	s.add(diags)
	return config
}

// computeDriver describes a driver. Without schemas, something is known only about some bundled ones.
func computeDriver(schemas Schemas, name string) (driver core.Driver, isKnown bool) {
	if schemas != nil {
		driver, _ = schemas.Driver(core.DriverCompute, name)
	}
	driver.Kind, driver.Name = core.DriverCompute, name
	return driver, schemas != nil || driver.Can(core.CapUploads)
}

// takesSecrets reports whether an attribute of a compute block is sensitive, or may be.
func takesSecrets(schemas Schemas, name, attribute string) bool {
	driver, isKnown := computeDriver(schemas, name)
	return driver.WorkloadAttribute(attribute).Sensitive || !isKnown
}

// reader returns the reader for attributes. They may contain placeholders unless holders is nil.
func (s *serviceDecoder) reader(holders *placeholders, expanded func(name string) bool) reader {
	r := reader{eval: func(name string, expr hcl.Expression) (cty.Value, hcl.Diagnostics) {
		if holders != nil && expanded(name) {
			readEscapes(expr)
		}
		return s.eval(expr, holders)
	}}
	if holders != nil {
		r.store = func(name string, plain any) (any, error) { return holders.store(plain, expanded(name)) }
	}
	return r
}

func (s *serviceChecker) compute() {
	c := s.spec.Compute
	s.checkName("driver", c.Driver, "service", s.name, "compute", "driver")
	if c.Target != "" {
		s.checkName("target", c.Target, "service", s.name, "compute", "target")
	}
	s.config(c.Config, true, "compute", "config")
}

// config checks that the configuration of a driver is a JSON object. Only that of compute drivers can contain
// placeholders.
func (s *serviceChecker) config(config []byte, replaced bool, path ...string) {
	if len(config) == 0 {
		return
	}
	plain, err := parseJSON(config)
	object, ok := plain.(map[string]any)
	if err != nil || !ok {
		s.fault("Invalid driver configuration", "The configuration is not a JSON object.", path...)
		return
	}
	if !replaced {
		return
	}
	for _, name := range keysOf(object) {
		eachString(object[name], func(text string) { s.placeholders(text, below(path, name)...) })
	}
}

func eachString(v any, do func(string)) {
	switch v := v.(type) {
	case string:
		do(v)
	case []any:
		for _, e := range v {
			eachString(e, do)
		}
	case map[string]any:
		for _, k := range keysOf(v) {
			eachString(v[k], do)
		}
	}
}

// placeholders checks the placeholders in a string that a driver will expand. $${ is a literal ${.
func (s *serviceChecker) placeholders(text string, path ...string) {
	isHidden := path[0] == "env" ||
		path[0] == "compute" && takesSecrets(s.schemas, s.spec.Compute.Driver, path[len(path)-1])
	for rest := text; ; {
		before, after, found := strings.Cut(rest, "${")
		if !found {
			return
		}
		rest = after
		name, _, closed := strings.Cut(after, "}")
		if !closed || strings.HasSuffix(before, "$") {
			continue
		}
		port, isPort := strings.CutPrefix(name, rootPort+".")
		switch {
		case isPort && !s.hasPort(port):
			s.fault("Unknown port", s.unknownPort(port), path...)
		case strings.HasPrefix(name, rootSecret+".") && !isHidden:
			s.fault("Secret in a visible place", `A secret can be used only in env, and as a file with mount "secret".`, path...)
		case strings.HasPrefix(name, rootService+".") && serviceValuesIn("${"+name+"}") == nil:
			s.fault("Unknown placeholder",
				fmt.Sprintf("${%s} does not exist. The placeholder for the address of a service is %s.",
					name, core.AddressPlaceholder("NAME")), path...)
		case name == core.NodeAddressValue:
			s.nodeAddress(path...)
		case strings.HasPrefix(name, rootInstance+".") && name != rootInstance+".id":
			s.fault("Unknown placeholder",
				fmt.Sprintf("${%s} does not exist. An instance has %s and ${%s}.",
					name, InstancePlaceholder, core.NodeAddressValue), path...)
		}
	}
}

// normalConfig returns canonical JSON, and "{}" for an empty configuration. It does not change invalid JSON, which the
// checks reject.
func normalConfig(config []byte) []byte {
	if len(config) == 0 || string(config) == "null" {
		return []byte("{}")
	}
	canonical, err := canonicalJSON(config)
	if err != nil {
		return config
	}
	return canonical
}

// config adds a driver's configuration, attribute by attribute.
func (f *flattener) config(at string, config []byte) {
	if len(config) == 0 {
		return
	}
	plain, err := parseJSON(config)
	object, ok := plain.(map[string]any)
	if err != nil || !ok {
		f.add(at+".config", string(config))
		return
	}
	for _, name := range keysOf(object) {
		where := at + step(name)
		if at == "compute" && (name == "driver" || name == "target" || name == "config") {
			where = "compute.config" + step(name) // the core's own attributes have these paths
		}
		f.value(where, object[name])
	}
}

// value adds a JSON value: strings in quotes, so that "5" and 5 differ.
func (f *flattener) value(at string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range keysOf(v) {
			f.value(at+step(name), v[name])
		}
		if len(v) == 0 {
			f.add(at, "{}")
		}
	case []any:
		for i := range v {
			f.value(fmt.Sprintf("%s[%d]", at, i), v[i])
		}
		if len(v) == 0 {
			f.add(at, "[]")
		}
	case string:
		f.add(at, quote(v))
	case nil:
		f.add(at, "null")
	default:
		f.add(at, fmt.Sprint(v))
	}
}

func (f *flattener) driver(s *core.Spec) {
	f.word("compute.driver", s.Compute.Driver)
	f.word("compute.target", s.Compute.Target)
}
