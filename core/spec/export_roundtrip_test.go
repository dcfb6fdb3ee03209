package spec_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// wantSameAfterExport exports the services of a file, and evaluates the results.
func wantSameAfterExport(t rapid.TB, file, scratch string) (exported string) {
	read := func(path string) core.Set {
		var set core.Set
		sources, diags := spec.Load([]string{path})
		if !diags.HasErrors() {
			set, diags = sources.Evaluate(spec.Options{Schemas: testDrivers})
		}
		if diags.HasErrors() {
			t.Fatalf("%v\n%s", diags.Errs(), exported)
		}
		return set
	}
	set := read(file)
	for i := range set.Services {
		d := &set.Services[i]
		if e := d.Spec.Ensemble; e != nil && d.Name != e.Members()[0] {
			continue // the export of each member declares the whole
		}
		configs := slices.DeleteFunc(slices.Clone(set.Configs), func(c core.Config) bool {
			return !slices.ContainsFunc(d.Spec.Mounts, func(m core.Mount) bool { return m.Config == c.Name })
		})
		text, warnings := spec.Export(d, configs, spec.ExportOptions{Schemas: testDrivers})
		exported += text
		if err := os.WriteFile(scratch, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if again := &read(scratch).Services[0]; warnings != nil || !reflect.DeepEqual(d, again) {
			t.Fatalf("%q %v\n%s", warnings, spec.Diff(&d.Spec, &again.Spec, nil), text)
		}
	}
	return exported
}

// A new field of a service needs a value in testdata/export.hcl, so that Export cannot forget it.
func TestExportHasEveryField(t *testing.T) {
	const file = "testdata/export.hcl"
	golden(t, file, wantSameAfterExport(t, file, filepath.Join(t.TempDir(), "x.hcl")))
	sources, _ := spec.Load([]string{file})
	set, _ := sources.Evaluate(spec.Options{Schemas: testDrivers})
	isSet := map[string]bool{ // the cluster sets these, or does not store them
		"Artifact.Digest": true, "SecretPin.Number": true, "SecretPin.ID": true, "Call.Revision": true,
		"RouteSpec.Link": true, "Declared.StartWithout": true, "Declared.Upload": true, "Declared.Adopt": true,
		"Artifact.Parent": true, "Artifact.DerivedSource": true, "Declared.Build": true, "Declared.Built": true,
	}
	markFields(reflect.ValueOf(set.Services), isSet)
	for field, ok := range isSet {
		if !ok {
			t.Errorf("no service of %s has %s", file, field)
		}
	}
}

func markFields(v reflect.Value, isSet map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		markFields(v.Elem(), isSet)
	case reflect.Slice:
		for i := range v.Len() {
			markFields(v.Index(i), isSet)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			name := v.Type().Name() + "." + field.Name
			isSet[name] = isSet[name] || !value.IsZero()
			markFields(value, isSet)
		}
	}
}

func TestExportKeepsEveryText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x.hcl")
	pieces := rapid.SliceOf(rapid.SampledFrom([]string{
		"$", "%", "{", "}", "${", "${port.http}", "\n", "\r", "\t", " ", `"`, `\`, "EOT", "~", "e\u0301", "\u00a0", "\x1b",
	}))
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(pieces.Draw(t, "text"), "") + rapid.SampledFrom([]string{"", "\n"}).Draw(t, "end")
		if err := os.WriteFile(file, fmt.Appendf(nil, `locals { text = base64decode(%q) }
config "plain" { data_base64 = %[1]q }
config "filled" { data = "${port.http}${local.text}" }
service "w" {
  compute "process" {
    command = ["a", "${local.text}.${"%%"}${port.http}"]
    labels  = { (local.text) = local.text }
  }
  port "http" {}
  mount "config" {
    config = "plain"
    path   = "a"
  }
  mount "config" {
    config = "filled"
    path   = "b"
  }
}`, base64.StdEncoding.EncodeToString([]byte(text))), 0o600); err != nil {
			t.Fatal(err)
		}
		wantSameAfterExport(t, file, file)
	})
}

func TestExportWarns(t *testing.T) {
	d := core.Declared{Name: "w", Spec: core.Spec{
		Compute: core.Compute{Driver: "process", Config: []byte(`{"command":["a"],"password":"hunter2"}`)},
		Env:     map[string]string{"A": "e\u0301"}, // HCL composes the two characters
	}}
	spec.Normalise(&d)
	_, warnings := spec.Export(&d, nil, spec.ExportOptions{Schemas: testDrivers})
	want := []string{"the text has sensitive values: password", "the text differs from the service in env.A"}
	if !slices.Equal(warnings, want) {
		t.Errorf("warnings: %q", warnings)
	}
	text, _ := spec.Export(&d, nil, spec.ExportOptions{Schemas: testDrivers, Redact: true})
	if strings.Contains(text, "hunter2") {
		t.Errorf("not redacted:\n%s", text)
	}
}
