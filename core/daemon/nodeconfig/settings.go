package nodeconfig

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/core/platform/nodesettings"
)

// Settings returns all that the files set. It reads their syntax, so that it cannot miss a new attribute.
func (c *Config) Settings() nodesettings.Values {
	values := nodesettings.Values{}
	for _, file := range c.files {
		if body, ok := file.Body.(*hclsyntax.Body); ok {
			addSettings(values, body, "", "")
		}
	}
	return values
}

func addSettings(values nodesettings.Values, body *hclsyntax.Body, prefix, driver string) {
	for name, attribute := range body.Attributes {
		value, _ := attribute.Expr.Value(&hcl.EvalContext{}) // Load or Decode reports the errors
		data, _ := json.Marshal(ctyjson.SimpleJSONValue{Value: value})
		values[prefix+name] = nodesettings.Value{Name: name, JSON: data, Driver: driver}
	}

	for i, block := range body.Blocks {
		path := prefix + block.Type
		if block.Type == "role" || block.Type == "dns" { // their labels may repeat, and the order of roles counts
			path += fmt.Sprintf("[%d]", i+1)
		}
		for _, label := range block.Labels {
			if !hclsyntax.ValidIdentifier("_" + label) {
				label = strconv.Quote(label)
			}
			path += "." + label
		}

		inner := driver
		if prefix == "" && isDriverKind(block.Type) {
			inner = block.Type + "/" + block.Labels[0]
		}
		if prefix == "" && len(block.Labels) > 0 { // it has an effect without attributes
			values[path] = nodesettings.Value{JSON: json.RawMessage("{}")}
		}
		addSettings(values, block.Body, path+".", inner)
	}
}
