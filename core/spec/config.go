package spec

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var configSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "data"}, {Name: "data_base64"}}}

// config reads a config block into the set.
func (e *evaluation) config(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("config", name)); twice {
		e.duplicate("config", name, block.DefRange, first)
		return
	}
	f := e.read(block, configSchema, "config", name)
	e.places.put(block.LabelRanges[0], "config", name, "name")
	if f.given("data") == f.given("data_base64") {
		f.require("data",
			`A config needs either data, for text, or data_base64, for other content: data_base64 = filebase64("…").`)
		return
	}
	data := []byte(e.configText(f, name))
	if v, rng, ok := f.value("data_base64", stringType); ok {
		var err error
		data, err = base64.StdEncoding.DecodeString(v.AsString())
		if err != nil {
			f.addError("Not base64", `The value of "data_base64" is not standard base64 (RFC 4648, with padding).`, rng)
		}
	}
	digest := core.DigestBytes(data)
	e.digests[name] = digest
	e.set.Configs = append(e.set.Configs, core.Config{Format: core.Format, Name: name, Digest: digest, Data: data})
}

// configText reads the text of a config. If it has values that are known only when an instance is created, it is stored
// in the form for drivers, and each node completes it for its instances.
func (e *evaluation) configText(f *fields, name string) string {
	attr, ok := f.content.Attributes["data"]
	if !ok {
		return ""
	}
	refs := e.scope.references(attr.Expr)
	if !slices.ContainsFunc(refs, isPlaceholder) {
		return f.text("data", "")
	}
	// The services that mount the config check its ports.
	f.holders = allowAll(refs)
	text, err := f.holders.storeText(f.text("data", ""), true)
	if err != nil {
		e.addError("Unsupported use of a value", sentence(err.Error()), attr.Expr.Range())
		return ""
	}
	e.calls[name], e.values[name] = servicesOf(serviceValuesIn(text)), valuesOf(text)
	if e.calls[name] == nil && e.values[name] == nil {
		// for example, in the unused result of a condition: no node will remove the escapes
		return strings.ReplaceAll(text, "$${", "${")
	}
	return text
}

// listedValues returns the ServiceValues for a mount of a config.
func (e *evaluation) listedValues(config string) []core.ServiceValue {
	i := slices.IndexFunc(e.set.Configs, func(c core.Config) bool { return c.Name == config })
	if i < 0 || e.calls[config] == nil {
		return nil
	}
	return unlessAddresses(serviceValuesIn(string(e.set.Configs[i].Data)))
}

func isPlaceholder(ref hcl.Traversal) bool {
	return slices.Contains([]string{rootService, rootPort, rootInstance, rootSecret}, ref.RootName())
}

// valuesOf returns the placeholders of a text that are not addresses of services, sorted. The text has the form for
// drivers.
func valuesOf(text string) []string {
	values := slices.DeleteFunc(placeholdersOf(text), func(name string) bool {
		return strings.HasPrefix(name, rootService+".")
	})
	if len(values) == 0 {
		return nil
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// mountCalls checks that each mount names the placeholders of its config, and that the service has its ports.
func (s *serviceChecker) mountCalls() {
	for _, m := range s.spec.Mounts {
		i := slices.IndexFunc(s.set.Configs, func(c core.Config) bool { return c.Name == m.Config })
		if i < 0 || !m.HasPlaceholders() && len(m.ServiceValues) == 0 {
			continue
		}
		text := string(s.set.Configs[i].Data)
		used := serviceValuesIn(text)
		if !slices.Equal(m.Calls, servicesOf(used)) || !slices.Equal(m.ServiceValues, unlessAddresses(used)) {
			s.fault("Wrong services", fmt.Sprintf("The config %q does not use the addresses of the services %s.",
				m.Config, names(m.Calls)), "mount", m.Path, "calls")
		}
		if !slices.Equal(m.Values, valuesOf(text)) {
			s.fault("Wrong values", fmt.Sprintf("The config %q does not use the values %s.", m.Config, names(m.Values)),
				"mount", m.Path, "values")
		}
		for _, value := range m.Values {
			if value == core.NodeAddressValue {
				s.nodeAddress("mount", m.Path, "config")
			}
			if port, ok := strings.CutPrefix(value, rootPort+"."); ok && !s.hasPort(port) {
				s.fault("Unknown port",
					fmt.Sprintf("The config %q contains %s. %s", m.Config, value, s.unknownPort(port)), "mount", m.Path, "config")
			}
		}
	}
}

func unknownConfig(digests map[string]core.Digest, name string) string {
	return fmt.Sprintf("The set has no config %q.%s", name, suggest(name, keysOf(digests)))
}
