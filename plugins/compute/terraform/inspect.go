package terraform

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclparse"
	"github.com/hashicorp/terraform-config-inspect/tfconfig"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

// This file reads what a module declares. It ignores errors, because terraform reports them when the module is pinned.

// readModule returns the variables and the calls of a module. Files for OpenTofu alone count, too.
func readModule(dir string) *tfconfig.Module {
	module, _ := tfconfig.LoadModule(dir)
	for _, file := range parseFiles(dir, ".tofu") {
		_ = tfconfig.LoadModuleFromFile(file, module)
	}
	return module
}

// parseFiles parses the files of a directory that have one of the extensions, in both syntaxes.
func parseFiles(dir string, extensions ...string) (files []*hcl.File) {
	entries, _ := os.ReadDir(dir)
	parser := hclparse.NewParser()
	for _, e := range entries {
		name, isJSON := strings.CutSuffix(e.Name(), ".json")
		if strings.HasPrefix(name, ".") || !slices.Contains(extensions, filepath.Ext(name)) {
			continue
		}
		parse := parser.ParseHCLFile
		if isJSON {
			parse = parser.ParseJSONFile
		}
		if file, _ := parse(filepath.Join(dir, e.Name())); file != nil {
			files = append(files, file)
		}
	}
	return files
}

// checkRequired refuses inputs that lack a variable without a default. If other files may have a value, only terraform
// can tell.
func checkRequired(dir string, inputs map[string]json.RawMessage) error {
	entries, _ := os.ReadDir(dir)
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return e.Name() != outsideOverride &&
			(strings.Contains(e.Name(), ".tfvars") || strings.Contains(e.Name(), "override."))
	}) {
		return nil
	}
	variables := readModule(dir).Variables
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if _, given := inputs[name]; !given && variables[name].Required && !isReserved(name) {
			return sdk.InvalidConfig("inputs", "the module's variable %q has no default, so inputs needs a value for it", name)
		}
	}
	return nil
}

// installedModules returns the directories of a module and of all modules that it uses, by their names: "", "network",
// "network.subnet".
func installedModules(dir string) map[string]string {
	var manifest struct{ Modules []struct{ Key, Dir string } }
	// it is missing without other modules
	_ = durable.ReadJSON(filepath.Join(dir, ".terraform", "modules", "modules.json"), &manifest)
	dirs := map[string]string{"": dir}
	for _, m := range manifest.Modules {
		dirs[m.Key] = filepath.Join(dir, m.Dir)
	}
	return dirs
}

// warnOfDataSources says that the digest of a module does not pin what it looks up.
func warnOfDataSources(ctx context.Context, dir string) {
	names := map[string]*tfconfig.Resource{}
	for _, path := range installedModules(dir) {
		maps.Copy(names, readModule(path).DataResources)
	}
	if len(names) > 0 {
		sdk.Warn(ctx, "the module reads %s again for each instance, so a replacement or a rollback may get a newer result; "+
			"pass the id of an image in inputs", english.And(slices.Sorted(maps.Keys(names))))
	}
}

// instanceKey matches the index in an address: [0] or ["name"].
var instanceKey = regexp.MustCompile(`\[(\d+|"(\\.|[^"\\])*")\]`)

// findProtected returns the first of the addresses whose resource has prevent_destroy, or "".
func findProtected(dir string, addresses []string) string {
	protected := map[string]bool{}
	for key, path := range installedModules(dir) {
		prefix := ""
		if key != "" {
			prefix = "module." + strings.ReplaceAll(key, ".", ".module.") + "."
		}
		for _, file := range parseFiles(path, ".tf", ".tofu") {
			for _, resource := range blocksOf(file.Body, "resource", "type", "name") {
				address := prefix + strings.Join(resource.Labels, ".")
				for _, lifecycle := range blocksOf(resource.Body, "lifecycle") {
					if prevents, set := readBool(lifecycle.Body, "prevent_destroy"); set {
						before, again := protected[address] // an override file may turn it off
						protected[address] = prevents && (before || !again)
					}
				}
			}
		}
	}
	for _, address := range addresses {
		if protected[instanceKey.ReplaceAllString(address, "")] {
			return address
		}
	}
	return ""
}

func blocksOf(body hcl.Body, kind string, labels ...string) hcl.Blocks {
	content, _, _ := body.PartialContent(&hcl.BodySchema{
		Blocks: []hcl.BlockHeaderSchema{{Type: kind, LabelNames: labels}},
	})
	return content.Blocks
}

// readBool reports whether an attribute is the constant true, and whether it is set.
func readBool(body hcl.Body, name string) (value, set bool) {
	content, _, _ := body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: name}}})
	attribute := content.Attributes[name]
	if attribute == nil {
		return false, false
	}
	v, _ := attribute.Expr.Value(nil)
	return v.RawEquals(cty.True), true
}
