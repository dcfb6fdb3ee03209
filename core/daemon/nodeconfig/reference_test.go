package nodeconfig

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/generated"
)

// element is an attribute or a block of schema.go.
type element struct {
	name, doc  string
	goType     reflect.Type
	isRequired bool
}

// body has the elements of a block.
type body struct {
	labels             string
	attributes, blocks []element
}

// readDocs returns the comments of the fields in schema.go, by "type.Field".
func readDocs(t *testing.T) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "schema.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	docs, typeName := map[string]string{}, ""
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.TypeSpec:
			typeName = n.Name.Name
		case *ast.Field:
			docs[typeName+"."+n.Names[0].Name] = strings.Join(strings.Fields(n.Doc.Text()), " ")
		}
	}
	return docs
}

// readBody returns the elements of a struct, or of the struct in a pointer or a slice.
func readBody(t *testing.T, block reflect.Type) body {
	t.Helper()
	if block.Kind() != reflect.Struct {
		block = block.Elem()
	}
	var b body
	docs := readDocs(t)
	for _, field := range reflect.VisibleFields(block) {
		name, kind, _ := strings.Cut(field.Tag.Get("hcl"), ",")
		e := element{name: name, doc: docs[block.Name()+"."+field.Name], goType: field.Type, isRequired: kind == ""}
		switch kind {
		case "label":
			b.labels += fmt.Sprintf(" %q", strings.ToUpper(name))
			continue
		case "block":
			b.blocks = append(b.blocks, e)
		case "", "optional":
			b.attributes = append(b.attributes, e)
		default:
			continue
		}
		if e.doc == "" {
			t.Errorf("%s.%s needs a comment in schema.go, for docs/reference/configuration.md", block.Name(), field.Name)
		}
	}
	return b
}

func describeType(goType reflect.Type) string {
	switch goType.Kind() {
	case reflect.Slice:
		return "list of " + describeType(goType.Elem()) + "s"
	case reflect.Pointer:
		return describeType(goType.Elem())
	case reflect.Map:
		return "map of " + describeType(goType.Elem()) + "s"
	}
	return goType.Kind().String()
}

func describeBody(t *testing.T, b body, heading string) string {
	t.Helper()
	var rows []string
	for _, a := range b.attributes {
		kind := describeType(a.goType)
		if a.isRequired {
			kind += ", required"
		}
		rows = append(rows, generated.Row("`"+a.name+"`", kind, a.doc))
	}
	text := generated.Table(rows, "attribute", "type", "meaning")
	for _, block := range b.blocks {
		inner := readBody(t, block.goType)
		if block.goType.Kind() == reflect.Slice {
			block.doc += " The block may be repeated."
		}
		text += fmt.Sprintf("%s %s%s\n\n%s\n\n", heading, block.name, inner.labels, block.doc)
		text += describeBody(t, inner, heading+"#")
	}
	return text
}

func TestReferenceIsCurrent(t *testing.T) {
	blocks := describeBody(t, readBody(t, reflect.TypeFor[root]()), "##")
	generated.Section(t, "../../../docs/reference/configuration.md", "## Top level\n\n"+blocks)
}

// A configuration that sets an attribute to its documented default is the same as one without the attribute.
func TestDocumentedDefaults(t *testing.T) {
	required := map[string]string{
		"sso": "issuer = \"https://id.example.com\"\nclient_id = \"instar\"\nrole \"viewer\" { users = [\"a\"] }",
	}
	load := func(block, line string) *Config {
		path := filepath.Join(t.TempDir(), "instard.hcl")
		if err := os.WriteFile(path, fmt.Appendf(nil, "%s {\n%s\n%s\n}\n", block, required[block], line), 0o600); err != nil {
			t.Fatal(err)
		}
		config, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		config.files, config.sources = nil, nil
		return config
	}
	documented, found := regexp.MustCompile("Default: `(.*?)`"), 0
	for _, block := range readBody(t, reflect.TypeFor[root]()).blocks {
		for _, a := range readBody(t, block.goType).attributes {
			match := documented.FindStringSubmatch(a.doc)
			if match == nil {
				continue
			}
			found++
			if !reflect.DeepEqual(load(block.name, ""), load(block.name, a.name+" = "+match[1])) {
				t.Errorf("the default of %s in the block %s is not %s", a.name, block.name, match[1])
			}
		}
	}
	if found == 0 {
		t.Error("no default was found")
	}
}
