package server_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/e2e/lib/generated"
)

// apiDocument has the parts of the OpenAPI document that docs/reference/api.md shows.
type apiDocument struct {
	Paths      map[string]map[string]documentedOperation
	Components struct{ Schemas map[string]schema }

	listedAt map[string]string // for each type of answer, the operation that lists its fields
}

type documentedOperation struct {
	Parameters []struct {
		Name, In string
		Required bool
		Schema   schema
	}
	RequestBody content
	Responses   map[string]content
}

type content struct {
	Content map[string]struct{ Schema schema }
}

type schema struct {
	Ref         string `json:"$ref"`
	Type        any    // a name, or a name and "null"
	Description string
	Default     any
	Enum        []string
	Items       *schema
	Properties  map[string]schema
	Required    []string
}

// commonParameters are explained once, at the top of the page.
var commonParameters = append([]string{"limit", "cursor", "at"}, commonHeaders...)

var commonHeaders = []string{"Request-Id", "Instar-Reason", "Instar-Full-Reason"}

func currentDocument(t *testing.T) []byte {
	t.Helper()
	compact, err := server.OpenAPI(declared)
	if err != nil {
		t.Fatal(err)
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, compact, "", "  "); err != nil {
		t.Fatal(err)
	}
	return append(indented.Bytes(), '\n')
}

func TestOpenAPIDocument(t *testing.T) {
	generated.File(t, "../../docs/openapi.json", string(currentDocument(t)))
}

func TestReferenceIsCurrent(t *testing.T) {
	d := apiDocument{listedAt: map[string]string{}}
	if err := json.Unmarshal(currentDocument(t), &d); err != nil {
		t.Fatal(err)
	}
	groups := map[string][]route.Route{}
	for _, r := range declared {
		groups[groupOf(&r)] = append(groups[groupOf(&r)], r)
	}
	var index []string
	var sections strings.Builder
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		slices.SortFunc(groups[group], func(a, b route.Route) int {
			return cmp.Or(cmp.Compare(pathOf(&a), pathOf(&b)), cmp.Compare(a.Method(), b.Method()))
		})
		fmt.Fprintf(&sections, "## %s\n\n", group)
		var links []string
		for _, r := range groups[group] {
			links = append(links, fmt.Sprintf("[%s](%s)", r.ID, generated.Anchor(r.ID)))
			sections.WriteString(d.describe(&r))
		}
		index = append(index, generated.Row("`"+group+"`", strings.Join(links, ", ")))
	}
	generated.Section(t, "../../docs/reference/api.md", generated.Table(index, "path", "operations")+sections.String())
}

func pathOf(r *route.Route) string { return strings.Fields(r.Path)[1] }

// groupOf returns the beginning of the path: /v1/services.
func groupOf(r *route.Route) string {
	parts := strings.Split(pathOf(r), "/")
	return strings.Join(parts[:min(len(parts), 3)], "/")
}

func (d *apiDocument) describe(r *route.Route) string {
	o := d.Paths[pathOf(r)][strings.ToLower(r.Method())]
	text := fmt.Sprintf("### %s\n\n%#q\n\n%s. %s", r.ID, r.Path, generated.Text(r.Summary), describeRoles(r.Roles))
	hasVerb := r.Verb != "" && r.Verb != route.NoRecord
	if hasVerb {
		text += fmt.Sprintf(" Its audit verb is %#q.", r.Verb)
	}
	if r.DuringRecovery {
		text += " It also works during a recovery."
	}
	var common, rows []string
	lacking := slices.Clone(commonHeaders)
	for _, p := range o.Parameters {
		switch {
		case p.In == "path":
		case hasVerb && slices.Contains(commonHeaders, p.Name):
			lacking = slices.DeleteFunc(lacking, func(name string) bool { return name == p.Name })
		case slices.Contains(commonParameters, p.Name) && isCommon(p.Name, p.Schema):
			common = append(common, "`"+p.Name+"`")
		default:
			rows = append(rows, p.Schema.row(p.Name, p.In, p.Required))
		}
	}
	if hasVerb && len(lacking) > 0 {
		text += " It does not accept `" + strings.Join(lacking, "`, `") + "`."
	}
	if len(common) > 0 {
		text += " It accepts " + strings.Join(common, ", ") + "."
	}
	for _, mediaType := range slices.Sorted(maps.Keys(o.RequestBody.Content)) {
		body := d.resolve(o.RequestBody.Content[mediaType].Schema)
		if len(body.Properties) == 0 {
			text += fmt.Sprintf(" The body is %#q.", mediaType)
		}
		for _, name := range slices.Sorted(maps.Keys(body.Properties)) {
			rows = append(rows, body.Properties[name].row(name, "body", slices.Contains(body.Required, name)))
		}
	}
	return text + "\n\n" + generated.Table(rows, "name", "in", "type", "meaning") + d.describeAnswer(r.ID, o)
}

// isCommon reports whether a parameter with a common name also has the common meaning.
func isCommon(name string, s schema) bool {
	switch name {
	case "at":
		return s.Type == "integer"
	case "limit":
		return s.Default == float64(200)
	}
	return true
}

func describeRoles(roles route.Roles) string {
	if roles.IsPublic() {
		return "It needs no token."
	}
	if roles.Needs() == route.Everyone.Needs() {
		return "Every role may call it."
	}
	return "I" + strings.Replace(strings.TrimPrefix(roles.Needs(), "i"), "one of the roles", "the role", 1) + "."
}

func (d *apiDocument) describeAnswer(id string, o documentedOperation) string {
	status := slices.Min(slices.Collect(maps.Keys(o.Responses)))
	text, answers := "Answer: "+status, o.Responses[status].Content
	for _, mediaType := range slices.Sorted(maps.Keys(answers)) {
		if mediaType != "application/json" {
			text += ", `" + mediaType + "`"
			continue
		}
		answer := answers[mediaType].Schema
		fields := d.resolve(answer).Properties
		if items, isPage := fields["items"]; isPage && strings.HasPrefix(path.Base(answer.Ref), "Page") {
			text += ", a page of " + d.describeType(id, *items.Items)
		} else {
			text += ", " + d.describeType(id, answer)
		}
	}
	return text + ".\n\n"
}

// describeType lists the fields of a type at the first operation that returns it. Later ones link there.
func (d *apiDocument) describeType(id string, s schema) string {
	fields := d.resolve(s).Properties
	if len(fields) == 0 {
		return s.typeName()
	}
	if first, isListed := d.listedAt[s.Ref]; isListed && s.Ref != "" {
		return fmt.Sprintf("[%s](%s)", s.typeName(), generated.Anchor(first))
	}

	d.listedAt[s.Ref] = id
	return s.typeName() + " with `" + strings.Join(slices.Sorted(maps.Keys(fields)), "`, `") + "`"
}

func (d *apiDocument) resolve(s schema) schema {
	if s.Ref == "" {
		return s
	}
	return d.Components.Schemas[path.Base(s.Ref)]
}

func (s schema) typeName() string {
	switch {
	case s.Ref != "":
		return "`" + path.Base(s.Ref) + "`"
	case s.Items != nil:
		return "list of " + s.Items.typeName()
	case len(s.Enum) > 0:
		return "`" + strings.Join(s.Enum, "`, `") + "`"
	case s.Type == nil:
		return "any"
	}
	if names, isNullable := s.Type.([]any); isNullable {
		return fmt.Sprint(names[0])
	}
	return fmt.Sprint(s.Type)
}

func (s schema) row(name, in string, isRequired bool) string {
	kind := s.typeName()
	if isRequired {
		kind += ", required"
	}
	if s.Default != nil {
		kind += fmt.Sprintf(", default `%v`", s.Default)
	}
	return generated.Row("`"+name+"`", in, kind, generated.Text(s.Description))
}
