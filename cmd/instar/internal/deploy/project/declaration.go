package project

import (
	"bytes"
	_ "embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

//go:embed declaration.hcl.tmpl
var text string

var declaration = template.Must(template.New("declaration").Funcs(template.FuncMap{"quote": quote}).Parse(text))

// Options are the settings of a declaration.
type Options struct {
	Name   string // of the service; empty: after the folder or the binary
	Listen string // where the route listens
	File   string // that is written
}

// notInNames matches characters that the name of a service cannot contain.
var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// NameOf derives the name of a service from a path.
func NameOf(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	name := strings.Trim(notInNames.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-")
	if len(name) > 63 {
		name = strings.Trim(name[:63], "-")
	}
	if name == "" {
		return "app"
	}
	return name
}

// Write writes the declaration of a program to a new file. It never overwrites a file.
func Write(p Program, o Options) error {
	source, err := relative(p.Path, filepath.Dir(o.File))
	if err != nil {
		return err
	}
	folder := filepath.Clean(p.Path)
	if info, err := os.Stat(p.Path); err == nil && !info.IsDir() {
		folder = ""
	}
	var out bytes.Buffer
	err = declaration.Execute(&out, map[string]any{
		"Program": p, "Name": o.Name, "Listen": o.Listen, "File": o.File, "Source": source, "Folder": folder,
		"Docker": p.Driver == "docker",
	})
	if err != nil {
		return err
	}
	f, err := os.OpenFile(o.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return core.Errorf(core.CodeConflict, "%s already exists", o.File).WithHint("name another file: -file FILE")
	}
	if err != nil {
		return err
	}
	_, err = f.Write(hclwrite.Format(out.Bytes()))
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(o.File)) // the file is incomplete
	}
	return nil
}

// relative returns path relative to the folder of the declaration, for the source of an artifact.
func relative(path, from string) (string, error) {
	target, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	from, err = filepath.Abs(from)
	if err != nil {
		return "", err
	}
	way, err := filepath.Rel(from, target)
	if err != nil {
		return "", err
	}
	if way == "." {
		return "./", nil
	}
	if !strings.HasPrefix(way, "..") {
		way = "./" + way
	}
	return way, nil
}

// quote writes a string in HCL, with an expression where the port stands.
func quote(text string) string {
	quoted := string(hclwrite.TokensForValue(cty.StringVal(strings.ReplaceAll(text, portHere, "PORT-OF-THE-INSTANCE"))).
		Bytes())
	if !strings.Contains(text, portHere) {
		return quoted
	}
	return strings.ReplaceAll(quoted, "PORT-OF-THE-INSTANCE", "${port.http}")
}
