package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var environmentSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "services"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "preview"}},
}

var previewSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "host", Required: true}}}

// environment reads an environment block into the set.
func (e *evaluation) environment(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("environment", name)); twice {
		e.duplicate("environment", name, block.DefRange, first)
		return
	}
	f := e.read(block, environmentSchema, "environment", name)
	e.places.put(block.LabelRanges[0], "environment", name, "name")
	if !f.given("services") {
		f.require("services", `An environment needs the services that switch together: services = ["web", "api"].`)
		return
	}
	d := core.DeclaredEnvironment{Name: name, Services: f.texts("services")}
	if block := f.one("preview"); block != nil {
		d.PreviewHost = e.read(block, previewSchema, "environment", name, "preview").text("host", "")
	}
	e.set.Environments = append(e.set.Environments, d)
}

// environments checks the environments of the set. Their services may also be those of the cluster.
func (c *checker) environments() {
	seen, member := map[string]bool{}, map[string]string{}
	for _, d := range c.set.Environments {
		at := pathOf("environment", d.Name)
		c.checkName("environment", d.Name, below(at, "name")...)
		if seen[d.Name] {
			c.add("Declared twice", fmt.Sprintf("The set has two environments named %q.", d.Name), at...)
		}
		seen[d.Name] = true
		if len(d.Services) == 0 {
			c.add("No services", "An environment needs at least one service.", below(at, "services")...)
		}
		for _, service := range d.Services {
			c.checkName("service", service, below(at, "services")...)
			if other, twice := member[service]; twice {
				c.add("In two environments",
					fmt.Sprintf("The service %q belongs to the environment %q already. A service switches with one environment only.",
						service, other), below(at, "services")...)
			}
			member[service] = d.Name
		}
		if d.PreviewHost != "" && !validHost(d.PreviewHost) {
			c.add("Invalid host", fmt.Sprintf("%q is not a valid host name (example: next.shop.example).", d.PreviewHost),
				below(at, "preview", "host")...)
		}
	}
}

// normalEnvironments sorts environments and their services.
func normalEnvironments(declared []core.DeclaredEnvironment) []core.DeclaredEnvironment {
	out := slices.Clone(declared)
	for i := range out {
		out[i].Services = slices.Compact(slices.Sorted(slices.Values(out[i].Services)))
		out[i].PreviewHost = normalHost(out[i].PreviewHost)
	}
	slices.SortStableFunc(out, func(a, b core.DeclaredEnvironment) int { return strings.Compare(a.Name, b.Name) })
	return out
}
