package server_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/server"
)

// Clients of earlier versions work: their routes, parameters and fields exist, with the same types, and nothing new is
// required.
func TestReleasedAPI(t *testing.T) {
	t.Parallel()
	compact, err := server.OpenAPI(declared)
	if err != nil {
		t.Fatal(err)
	}
	var current any
	if err := json.Unmarshal(compact, &current); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("../../e2e/testdata/released/*-openapi.json.gz")
	if err != nil || len(files) == 0 {
		t.Fatalf("no documents of earlier versions, %v", err)
	}
	for _, file := range files {
		for _, difference := range compareDocuments("", readDocument(t, file), current) {
			t.Errorf("%s: %s", filepath.Base(file), difference)
		}
	}
}

func TestCompareDocuments(t *testing.T) {
	document := func(text string) (v any) {
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	released := document(`{"paths": {"/a": {"parameters": [{"name": "x", "in": "query"}]}}, "schemas": {"A": ` +
		`{"type": "string", "required": ["id"], "enum": ["a"]}}}`)
	//nolint:lll // the lines are data
	for text, want := range map[string]string{
		`{"paths": {"/a": {"parameters": [{"name": "y", "in": "query"}, {"name": "x", "in": "query"}]}, "/b": {}}, ` +
			`"schemas": {"A": {"type": "string", "required": ["id"], "enum": ["b", "a"]}}}`: "[]",
		`{"schemas": {"A": {"type": "string", "required": ["id"], "enum": ["a"]}}}`:                                         "[/paths is missing]",
		`{"paths": {"/a": {"parameters": []}}, "schemas": {"A": {"type": "integer", "required": ["id", "n"], "enum": []}}}`: `[/paths//a/parameters has no x in query /schemas/A/enum has no a /schemas/A/required has changed from [id] to [id n] /schemas/A/type has changed from string to integer]`,
	} {
		got := compareDocuments("", released, document(text))
		slices.Sort(got)
		if fmt.Sprint(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func readDocument(t *testing.T, path string) (document any) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	content, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(content).Decode(&document)
	}
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// compareDocuments lists the parts of an OpenAPI document that a later one lacks or has changed. Texts do not count.
func compareDocuments(path string, released, current any) (differences []string) {
	switch released := released.(type) {
	case map[string]any:
		now, ok := current.(map[string]any)
		if !ok {
			return []string{path + " has another type"}
		}
		for key, value := range released {
			switch at := path + "/" + key; {
			case slices.Contains([]string{"description", "summary", "title", "example", "examples", "version"}, key):
			case now[key] == nil && value != nil:
				differences = append(differences, at+" is missing")
			default:
				differences = append(differences, compareDocuments(at, value, now[key])...)
			}
		}
	case []any:
		now, _ := current.([]any)
		if strings.HasSuffix(path, "/required") {
			if fmt.Sprint(released) != fmt.Sprint(now) {
				return []string{fmt.Sprintf("%s has changed from %v to %v", path, released, now)}
			}
			return nil
		}
		for _, value := range released {
			match := slices.IndexFunc(now, func(v any) bool { return elementName(v) == elementName(value) })
			if match < 0 {
				differences = append(differences, path+" has no "+elementName(value))
				continue
			}
			differences = append(differences, compareDocuments(path+"/"+elementName(value), value, now[match])...)
		}
	default:
		if released != current {
			return []string{fmt.Sprintf("%s has changed from %v to %v", path, released, current)}
		}
	}
	return differences
}

// elementName identifies an element of a list: a parameter by its name and place, all others by their content.
func elementName(v any) string {
	if m, ok := v.(map[string]any); ok && m["name"] != nil {
		return fmt.Sprint(m["name"], " in ", m["in"])
	}
	return fmt.Sprint(v)
}
