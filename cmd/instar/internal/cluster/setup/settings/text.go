package settings

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/instarhq/instar/cmd/instar/internal/hclvalue"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/textfile"
)

// listBlocks may be repeated with the same label, or their order matters. So a later file replaces all of them.
var listBlocks = []string{"role", "dns"}

// scopeOf returns the functions for the files of a directory. Their results count as credentials.
func scopeOf(dir string) *hcl.EvalContext {
	readVariable := func(name string) (string, error) {
		value := os.Getenv(name)
		if value == "" {
			return "", fmt.Errorf("the variable %s is not set", name)
		}
		return value, nil
	}

	readFile := func(name string) (string, error) {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		text, err := textfile.Read(name)

		// A checkout with CRLF must give the nodes the same value.
		return strings.TrimSpace(strings.ReplaceAll(string(text), "\r\n", "\n")), err
	}

	return &hcl.EvalContext{Functions: map[string]function.Function{
		"env": textFunction(readVariable), "file": textFunction(readFile),
	}}
}

func textFunction(read func(name string) (string, error)) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "name", Type: cty.String}}, Type: function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			text, err := read(args[0].AsString())
			return cty.StringVal(text), err
		},
	})
}

// Parse reads the configuration of a machine. That cannot call env or file, which read secrets of the operator.
func Parse(name string, text []byte) (Settings, error) {
	all, err := parse(name, text, nil)
	return Settings{}.overlay(all), err
}

func parse(name string, text []byte, scope *hcl.EvalContext) (Settings, error) {
	file, diags := spec.Parse(text, name)
	p := parser{name: name, text: file.Bytes, scope: scope}
	body, ok := file.Body.(*hclsyntax.Body)
	if p.report(diags) || !ok {
		return nil, p.err
	}

	all := p.readBody(body, nil)
	return all, p.err
}

type parser struct {
	name  string
	text  []byte
	scope *hcl.EvalContext
	err   error
}

func (p *parser) fail(line int, format string, args ...any) {
	p.err = errors.Join(p.err, Place{p.name, line}.Errorf(format, args...))
}

// report reports whether there are errors, and notes them without their lines, which may have credentials.
func (p *parser) report(diags hcl.Diagnostics) bool {
	for _, d := range diags {
		line := 1
		if d.Subject != nil {
			line = d.Subject.Start.Line
		}
		if d.Severity == hcl.DiagError {
			p.fail(line, "%s: %s", d.Summary, d.Detail)
		}
	}
	return diags.HasErrors()
}

func (p *parser) readBody(body *hclsyntax.Body, blocks []string) (all Settings) {
	for _, attribute := range body.Attributes {
		all = append(all, p.readAttribute(attribute, blocks))
	}
	slices.SortFunc(all, func(a, b Setting) int { return a.from - b.from })

	isAlone := len(blocks) > 0 && len(all) == 1 && len(body.Blocks) == 0
	for _, s := range all {
		if s.Name == removeName && (!isAlone || s.text != "true") {
			p.fail(s.Line, "%s = true must stand alone in the block that it removes", removeName)
		}
	}

	for _, block := range body.Blocks {
		if len(blocks) > 0 && slices.Contains(listBlocks, block.Type) {
			all = p.addToList(all, block, blocks)
			continue
		}

		content := p.readBlock(block, blocks)
		if first := all.find(content[0].key()); first != nil {
			p.fail(content[0].Line, "the block %s is already at line %d; add the attributes there", first.Path(), first.Line)
		}
		all = append(all, content...)
	}
	return all
}

func (p *parser) readBlock(block *hclsyntax.Block, outer []string) Settings {
	head := block.Type
	for _, label := range block.Labels {
		head += " " + spell(cty.StringVal(label))
	}

	s := Setting{Place: Place{p.name, block.TypeRange.Start.Line}, Blocks: append(slices.Clone(outer), head)}
	return append(Settings{s}, p.readBody(block.Body, s.Blocks)...)
}

func (p *parser) addToList(all Settings, block *hclsyntax.Block, outer []string) Settings {
	content := p.readBlock(block, nil)
	slices.SortStableFunc(content, func(a, b Setting) int { return strings.Compare(a.key(), b.key()) })

	s := Setting{Place: content[0].Place, Blocks: outer, Name: block.Type}
	if all.find(s.key()) == nil {
		all = append(all, s)
	}
	text, _ := content.Render("")
	list := all.find(s.key())
	list.list, list.text = append(list.list, content), list.text+string(text)
	return all
}

func (p *parser) readAttribute(a *hclsyntax.Attribute, blocks []string) Setting {
	at := a.Expr.Range()
	s := Setting{Place: Place{p.name, at.Start.Line}, Blocks: blocks, Name: a.Name, from: at.Start.Byte, to: at.End.Byte}
	if p.scope != nil && hcl.ExprAsKeyword(a.Expr) == onMachine {
		s.text = onMachine
		return s
	}

	value, diags := a.Expr.Value(nil)
	if diags.HasErrors() {
		s.fromEnv, s.source = true, string(at.SliceBytes(p.text))
		value, diags = a.Expr.Value(p.scope)
	}
	if !p.report(diags) {
		s.Value, s.text = value, spell(value)
	}
	return s
}

func spell(v cty.Value) string { return string(hclvalue.Tokens(v).Bytes()) }

// Render returns the text of a file below a comment, and the origin of its lines, by their numbers.
func (all Settings) Render(comment string) (text []byte, origins map[int]Place) {
	w := writer{origins: map[int]Place{}}
	if comment != "" {
		w.add(comment+"\n", Place{})
	}
	w.writeBody(all, nil)
	return hclwrite.Format([]byte(strings.Join(w.lines, "\n") + "\n")), w.origins
}

type writer struct {
	lines   []string
	origins map[int]Place
}

func (w *writer) add(text string, origin Place) {
	for line := range strings.SplitSeq(text, "\n") {
		w.lines = append(w.lines, line)
		if origin.File != "" {
			w.origins[len(w.lines)] = origin
		}
	}
}

func (w *writer) writeBody(all Settings, blocks []string) {
	for _, s := range all {
		if s.Name == "" || !slices.Equal(s.Blocks, blocks) {
			continue
		}
		if s.list == nil {
			w.add(s.Name+" = "+s.text, s.Place)
		}
		for _, block := range s.list {
			w.writeBody(block, nil)
		}
	}

	for _, s := range all {
		if s.Name != "" || !slices.Equal(s.Blocks[:len(s.Blocks)-1], blocks) {
			continue
		}
		if n := len(w.lines); n > 0 && w.lines[n-1] != "" {
			w.add("", Place{})
		}
		w.add(s.Blocks[len(blocks)]+" {", s.Place)
		w.writeBody(all, s.Blocks)
		w.add("}", s.Place)
	}
}
