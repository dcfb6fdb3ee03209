package spec

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// moduleFiles returns the files of the folder that a call names, or nil after an error. It reads each folder once.
func (e *evaluation) moduleFiles(call *hclsyntax.Block) []source {
	attr, isGiven := call.Body.Attributes["source"]
	if !isGiven {
		e.addError("Missing source", `A module needs its folder: source = "./modules/NAME".`, call.DefRange())
		return nil
	}

	folder := e.moduleFolder(attr.Expr)
	if folder == "" {
		return nil
	}
	if files, isRead := e.modules[folder]; isRead {
		return files
	}

	files, diags := e.sources.loadModule(folder)
	for _, d := range diags {
		if d.Subject == nil {
			d.Subject = attr.Expr.Range().Ptr()
		} else {
			d.Detail += fmt.Sprintf(" This line is in %s.", originOfCall(call))
		}
	}
	e.add(diags)

	e.modules[folder] = files
	return files
}

func originOfCall(call *hclsyntax.Block) string {
	return fmt.Sprintf("the module %q, called at %s", call.Labels[0], position(call.DefRange()))
}

// moduleFolder evaluates the source of a call, and returns the folder's name for messages; "" after an error.
func (e *evaluation) moduleFolder(source hcl.Expression) string {
	value, diags := e.eval(source, nil)
	e.add(diags)
	if !value.IsWhollyKnown() {
		return ""
	}

	relative := ""
	if value.Type() == cty.String && !value.IsNull() {
		relative = value.AsString()
	}
	if !strings.HasPrefix(relative, "./") && !strings.HasPrefix(relative, "../") {
		e.addError("Not a local folder", `The source of a module is a folder that begins with ./ or ../, such as `+
			`"./modules/web". Copy a module from elsewhere into your repository.`, source.Range())
		return ""
	}

	file, _ := splitAlias(source.Range().Filename)
	if e.sources.repository == nil {
		return filepath.Join(filepath.Dir(file), relative)
	}

	folder := path.Join(path.Dir(file), relative)
	if !fs.ValidPath(folder) {
		e.addError("Module outside the repository",
			fmt.Sprintf("The folder %q is outside the repository. Copy it into the repository.", relative), source.Range())
		return ""
	}
	return folder
}

// loadModule reads a folder from where the other files come, and makes its files known to Files and Dir.
func (s *Sources) loadModule(folder string) ([]source, hcl.Diagnostics) {
	var module *Sources
	var diags hcl.Diagnostics
	switch {
	case s.repository != nil:
		module, diags = LoadRepository(s.repository, folder)
	case folder == Stdin:
		module, diags = Load([]string{"./" + folder})
	default:
		module, diags = Load([]string{folder})
	}

	maps.Copy(s.files, module.files)
	if diags.HasErrors() {
		return nil, diags
	}

	if s.moduleDirs == nil {
		s.moduleDirs = map[string]string{}
	}
	for _, src := range module.order {
		s.moduleDirs[src.name] = src.dir
	}
	return module.order, diags
}
