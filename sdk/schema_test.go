package sdk_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/zclconf/go-cty/cty"
	"pgregory.net/rapid"

	"github.com/instarhq/instar/sdk"
)

var schema = sdk.Schema{
	{Name: "command", Type: cty.List(cty.String), Required: true, Doc: "What to run."},
	{Name: "count", Type: cty.Number, Default: cty.NumberIntVal(3), Doc: "How many."},
	{Name: "labels", Type: cty.Map(cty.String), Doc: "Labels."},
	{Name: "verbose", Type: cty.Bool, Doc: "Talk more."},
	{Name: "wait", Type: cty.String, Default: cty.StringVal("5s"), Doc: "How long to wait."},
	{Name: "limit", Type: cty.Object(map[string]cty.Type{"soft": cty.Number, "hard": cty.Number}), Doc: "Limits."},
	{Name: "extra", Type: cty.DynamicPseudoType, Doc: "Anything."},
}

type config struct {
	Command []string
	Count   int
	Labels  map[string]string
	Verbose *bool
	Wait    wait
	Limit   *struct{ Soft, Hard int }
	Extra   json.RawMessage
}

type wait time.Duration

func (w *wait) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	*w = wait(d)
	return err
}

func TestDecode(t *testing.T) {
	var got config
	err := sdk.Decode(schema,
		json.RawMessage(`{"command": ["a", 2], "labels": {"x": "y"}, "limit": {"soft": 1}, "verbose": null, "extra": `+
			`{"a": [1, "b"]}}`), &got)
	if err != nil {
		t.Fatal(err)
	}
	want := config{
		Command: []string{"a", "2"}, Count: 3, Labels: map[string]string{"x": "y"}, Wait: wait(5 * time.Second),
		Limit: &struct{ Soft, Hard int }{Soft: 1}, Extra: json.RawMessage(`{"a":[1,"b"]}`),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDecodeRefuses(t *testing.T) {
	for _, c := range []struct{ config, attribute, message string }{
		{``, "command", "required"},
		{`{}`, "command", "required"},
		{`{"command": null}`, "command", "required"},
		{`[]`, "", "not a JSON object"},
		{`{"command": []} x`, "", "more data"},
		{`{"command": "a"}`, "command", "list of string"},
		{`{"command": [["a"]]}`, "command[0]", "list of string"},
		{`{"command": [], "labels": {"a": {}}}`, `labels["a"]`, "map of string"},
		{`{"command": [], "limit": {"soft": "much"}}`, "limit.soft", "object"},
		{`{"command": [], "comand": 1}`, "comand", "valid are command, count"},
		{`{"command": [], "wait": "soon"}`, "wait", "invalid duration"},
		{`{"command": [], "count": 1.5}`, "count", "1.5"},
	} {
		err := sdk.Decode(schema, json.RawMessage(c.config), &config{})
		var e *sdk.Error
		if !errors.As(err, &e) || e.Code != sdk.CodeInvalidConfig || e.Attribute != c.attribute ||
			!strings.Contains(e.Message, c.message) {
			t.Errorf("%s: %v at %+v, want attribute %q and %q", c.config, err, e, c.attribute, c.message)
		}
	}
}

func TestDecodeNeverPanics(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(rapid.String(), rapid.Custom(func(t *rapid.T) string {
			name := rapid.SampledFrom([]string{"command", "count", "labels", "limit", "wait", "other"}).Draw(t, "name")
			value := rapid.SampledFrom([]string{`1`, `"a"`, `[]`, `{}`, `[1]`, `{"soft":{}}`, `null`, `true`, `1e999`, `{"a":`}).
				Draw(t, "value")
			return fmt.Sprintf(`{%q: %s}`, name, value)
		})).Draw(t, "config")
		err := sdk.Decode(schema, json.RawMessage(text), &config{})
		if err != nil && sdk.CodeOf(err) != sdk.CodeInvalidConfig {
			t.Fatalf("%q: %v", text, err)
		}
	})
}

func TestSchemaValidate(t *testing.T) {
	good := func(change func(*sdk.Attribute)) sdk.Schema {
		a := sdk.Attribute{Name: "a", Type: cty.String, Doc: "An attribute."}
		change(&a)
		return sdk.Schema{a}
	}
	capsule := cty.Capsule("box", reflect.TypeFor[int]())
	for what, c := range map[string]struct {
		schema sdk.Schema
		want   string
	}{
		"sound":      {schema, ""},
		"upper case": {good(func(a *sdk.Attribute) { a.Name = "A" }), "a-z"},
		"no type":    {good(func(a *sdk.Attribute) { a.Type = cty.NilType }), "no type"},
		"capsule":    {good(func(a *sdk.Attribute) { a.Type = cty.List(capsule) }), "capsule"},
		"capsule in object": {
			good(func(a *sdk.Attribute) { a.Type = cty.Object(map[string]cty.Type{"b": capsule}) }), "b: capsule",
		},
		"no documentation":   {good(func(a *sdk.Attribute) { a.Doc = "" }), "documentation"},
		"wrong default":      {good(func(a *sdk.Attribute) { a.Default = cty.True }), "another type"},
		"unknown default":    {good(func(a *sdk.Attribute) { a.Default = cty.UnknownVal(cty.String) }), "not known"},
		"default, required":  {good(func(a *sdk.Attribute) { a.Default, a.Required = cty.StringVal("x"), true }), "only one"},
		"twice":              {append(good(func(*sdk.Attribute) {}), good(func(*sdk.Attribute) {})...), "twice"},
		"null default, fine": {good(func(a *sdk.Attribute) { a.Default = cty.NullVal(cty.String) }), ""},
	} {
		err := c.schema.Validate()
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
	}
}

func TestExpand(t *testing.T) {
	ports := map[string]int{"http": 8080, "http-2": 9}
	for text, want := range map[string]string{
		"":                                       "",
		"plain $HOME } {":                        "plain $HOME } {",
		"-listen :${port.http}":                  "-listen :8080",
		"${port.http}${port.http-2}":             "80809",
		"/run/${instance.id}/x":                  "/run/web-1/x",
		"$${HOME} and ${instance.id}":            "${HOME} and web-1",
		"$$${port.http}":                         "$${port.http}",
		"żółw ${instance.id} 🦀":                  "żółw web-1 🦀",
		"$${port.http}/${port.http}/$${missing}": "${port.http}/8080/${missing}",
	} {
		got, err := sdk.Expand(text, ports, "web-1")
		if err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"${port.https}": `no port named "https"`, "${env.HOME}": "no such placeholder", "${port.http": "no closing }",
		"${}": "no such placeholder",
	} {
		_, err := sdk.Expand(text, ports, "web-1")
		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A value may be a secret, so an error names the attribute but not the value.
func TestExpandKeepsSecrets(t *testing.T) {
	_, err := sdk.Expand("hunter2${port", map[string]int{"http": 80}, "web-1")
	if err == nil || !strings.Contains(err.Error(), "at byte 7") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%v", err)
	}
}

func TestExpandedEscapesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOf(rapid.SampledFrom([]rune("${}ab."))).Draw(t, "text")
		// A $ directly before ${ is always read as an escape. Use a variable for such a text.
		if strings.Contains(text, "$${") {
			t.Skip()
		}
		got, err := sdk.Expand(strings.ReplaceAll(text, "${", "$${"), nil, "")
		if err != nil || got != text {
			t.Fatalf("%q came back as %q, %v", text, got, err)
		}
	})
}

func TestErrors(t *testing.T) {
	cause := errors.New("connection refused")
	err := fmt.Errorf("backend: %w", sdk.Unavailable(time.Second, "docker: %w", cause))
	if sdk.CodeOf(err) != sdk.CodeUnavailable || !errors.Is(err, cause) ||
		err.Error() != "backend: docker: connection refused" {
		t.Errorf("got %v, code %q", err, sdk.CodeOf(err))
	}
	if sdk.CodeOf(nil) != "" || sdk.CodeOf(cause) != sdk.CodeInternal {
		t.Errorf("codes of nil and of any error: %q, %q", sdk.CodeOf(nil), sdk.CodeOf(cause))
	}
	if err := sdk.InvalidConfig("a.b", "no"); err.Error() != "a.b: no" {
		t.Errorf("got %v", err)
	}
}
