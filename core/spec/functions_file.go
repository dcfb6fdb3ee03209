package spec

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/textfile"
)

// MaxReadBytes is the largest file that file, filebase64 and templatefile read. A stored object cannot be larger.
const MaxReadBytes = core.MaxValueBytes - 4<<10

// directory is where the relative paths of functions start.
type directory struct {
	repository Repository // nil: on this machine
	path       string
}

func (d directory) join(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(d.path, path)
}

func fileFunction(dir directory, m *meter) function.Function {
	return textFunction("path", func(path string) (string, error) {
		data, err := readNamed(dir, path, m)
		if err != nil {
			return "", err
		}
		return textOf(path, data)
	})
}

func fileBase64Function(dir directory, m *meter) function.Function {
	return textFunction("path", func(path string) (string, error) {
		data, err := readNamed(dir, path, m)
		return base64.StdEncoding.EncodeToString(data), err
	})
}

// readNamed reads a file that a function names, relative to dir.
func readNamed(dir directory, path string, m *meter) ([]byte, error) {
	if path == "" {
		return nil, errors.New("the path is empty")
	}
	full := dir.join(path)
	data, err := readFrom(dir.repository, full, MaxReadBytes)
	if err != nil {
		var perr *fs.PathError
		if errors.As(err, &perr) {
			err = perr.Err
		}
		return nil, fmt.Errorf("%s: %w", full, err)
	}
	return data, m.spend(int64(len(data)))
}

// textOf decodes the text of a file. It rejects text that HCL would change: strings in HCL are UTF-8 in normalisation
// form C.
func textOf(path string, data []byte) (string, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("%w; for files that are not text, use filebase64 and a config with data_base64",
			textfile.Problem(path, err))
	}
	if isWindowsScript(text) {
		text = textfile.Lines(text)
	}
	if cty.StringVal(string(text)).AsString() != string(text) {
		return "", fmt.Errorf("%s is not in Unicode normalisation form C, so HCL would change it: use filebase64 and "+
			"a config with data_base64", path)
	}
	return string(text), nil
}

// isWindowsScript reports whether the line with the interpreter of a script ends with a carriage return. Such a script
// cannot run, so its line ends are converted. Those of other files are kept.
func isWindowsScript(text []byte) bool {
	first, _, _ := bytes.Cut(text, []byte("\n"))
	return bytes.HasPrefix(first, []byte("#!")) && bytes.HasSuffix(first, []byte("\r"))
}

// templateFunction renders a file as an HCL template. Paths in the template are relative to the template. A template
// cannot call templatefile, so there is no recursion.
func templateFunction(dir directory, m *meter) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{
			{Name: "path", Type: cty.String},
			{Name: "vars", Type: cty.DynamicPseudoType},
		},
		Type: function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			text, err := renderTemplate(dir, args[0].AsString(), args[1], m)
			if err != nil {
				return cty.UnknownVal(cty.String), err
			}
			return cty.StringVal(text), nil
		},
	})
}

func renderTemplate(dir directory, path string, vars cty.Value, m *meter) (string, error) {
	if t := vars.Type(); !t.IsObjectType() && !t.IsMapType() {
		return "", function.NewArgErrorf(1, "the variables of a template must be an object, not a %s", t.FriendlyName())
	}
	data, err := readNamed(dir, path, m)
	if err != nil {
		return "", function.NewArgError(0, err)
	}
	text, err := textOf(path, data)
	if err != nil {
		return "", function.NewArgError(0, err)
	}
	expr, diags := parseTemplate([]byte(text), path)
	if diags.HasErrors() {
		return "", function.NewArgError(0, templateError(diags))
	}
	given := vars.AsValueMap()
	for _, ref := range expr.Variables() {
		if _, ok := given[ref.RootName()]; !ok {
			rng := ref.SourceRange()
			return "", function.NewArgErrorf(1, "%s:%d:%d: the template uses the variable %q, which the call does not pass.%s",
				path, rng.Start.Line, rng.Start.Column, ref.RootName(), suggest(ref.RootName(), keysOf(given)))
		}
	}
	full := dir.join(path)
	functions := functionsIn(directory{dir.repository, filepath.Dir(full)}, m)
	delete(functions, "templatefile")
	m.instrument(expr)
	v, diags := expr.Value(&hcl.EvalContext{Variables: given, Functions: functions})
	if diags.HasErrors() {
		return "", function.NewArgError(0, templateError(diags))
	}
	if err := m.charge(v); err != nil {
		return "", function.NewArgError(0, err)
	}
	if v.IsNull() || !v.IsKnown() {
		return "", function.NewArgErrorf(0, "%s: the result of the template is not text", path)
	}
	v, _ = v.UnmarkDeep()
	if v.Type() == cty.String {
		return v.AsString(), nil
	}
	if v.Type().IsPrimitiveType() {
		return toText(v), nil
	}
	return "", function.NewArgErrorf(0, "%s: the result of the template is a %s, not text", path, v.Type().FriendlyName())
}

// templateError turns the first diagnostic within a template into an error that names the place.
func templateError(diags hcl.Diagnostics) error {
	for _, d := range diags {
		if d.Severity != hcl.DiagError {
			continue
		}
		if d.Subject == nil {
			return fmt.Errorf("%s: %s", d.Summary, d.Detail)
		}
		return fmt.Errorf("%s:%d:%d: %s: %s",
			d.Subject.Filename, d.Subject.Start.Line, d.Subject.Start.Column, d.Summary, d.Detail)
	}
	return nil
}

func keysOf[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
