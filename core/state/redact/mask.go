package redact

import (
	"encoding/json"
	"maps"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Schema returns the attributes of a driver's configuration, and false if the driver is not known.
type Schema func(kind core.DriverKind, driver string) ([]core.Attribute, bool)

// SchemaOf returns the Schema of the drivers that the nodes have published. It has the attributes of their workloads
// and of their targets.
func SchemaOf(view *state.View) Schema {
	type key struct {
		kind core.DriverKind
		name string
	}
	all := map[key][]core.Attribute{}
	for _, driver := range state.Drivers.All(view) {
		k := key{driver.Kind, driver.Name}
		all[k] = append(append(all[k], driver.Workload...), driver.Target...)
	}
	return func(kind core.DriverKind, driver string) ([]core.Attribute, bool) {
		attributes, known := all[key{kind, driver}]
		return attributes, known
	}
}

// Values masks the sensitive attributes of a JSON object, and those that are not in the schema. Without a schema it
// masks all.
func Values(config json.RawMessage, schema []core.Attribute) json.RawMessage {
	masked, _ := maskAttributes(config, schema)
	return masked
}

// Secrets returns the texts of a JSON object that Values masks.
func Secrets(config json.RawMessage, schema []core.Attribute) []string {
	_, secrets := maskAttributes(config, schema)
	return secrets
}

// maskAttributes returns the results of Values and Secrets.
func maskAttributes(config json.RawMessage, schema []core.Attribute) (masked json.RawMessage, secrets []string) {
	if len(config) == 0 {
		return nil, nil
	}
	quoted, _ := json.Marshal(Masked) // a string can always be encoded
	var object map[string]json.RawMessage
	if json.Unmarshal(config, &object) != nil {
		return quoted, []string{string(config)}
	}
	visible := map[string]bool{}
	for i := range schema {
		before, seen := visible[schema[i].Name] // the driver's other schema may have the same name
		visible[schema[i].Name] = !schema[i].Sensitive && (before || !seen)
	}
	for name, value := range object {
		if visible[name] {
			continue
		}
		var v any
		if json.Unmarshal(value, &v) == nil {
			secrets = append(secrets, collectTexts(v)...)
		}
		object[name] = quoted
	}
	masked, err := json.Marshal(object)
	if err != nil {
		return quoted, secrets
	}
	return masked, secrets
}

// collectTexts returns all strings in a decoded JSON value.
func collectTexts(v any) (out []string) {
	switch v := v.(type) {
	case string:
		out = append(out, v)
	case []any:
		for _, e := range v {
			out = append(out, collectTexts(e)...)
		}
	case map[string]any:
		for _, e := range v {
			out = append(out, collectTexts(e)...)
		}
	}
	return out
}

// Spec masks the values of a service's environment, and the sensitive attributes of its drivers.
func Spec(s core.Spec, schema Schema) core.Spec {
	attributes, _ := schema(core.DriverCompute, s.Compute.Driver)
	s.Compute.Config = Values(s.Compute.Config, attributes)
	if s.Env != nil {
		s.Env = maps.Clone(s.Env)
		for name := range s.Env {
			s.Env[name] = Masked
		}
	}
	routes := make([]core.RouteSpec, len(s.Routes))
	for i, r := range s.Routes {
		attributes, _ := schema(core.DriverTraffic, r.Driver)
		r.Config = Values(r.Config, attributes)
		routes[i] = r
	}
	s.Routes = routes
	return s
}

// SpecSecrets returns the texts that Spec masks.
func SpecSecrets(s *core.Spec, schema Schema) (secrets []string) {
	for _, value := range s.Env {
		secrets = append(secrets, value)
	}
	attributes, _ := schema(core.DriverCompute, s.Compute.Driver)
	secrets = append(secrets, Secrets(s.Compute.Config, attributes)...)
	for i := range s.Routes {
		attributes, _ := schema(core.DriverTraffic, s.Routes[i].Driver)
		secrets = append(secrets, Secrets(s.Routes[i].Config, attributes)...)
	}
	return secrets
}
