package scaffold_test

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the templates of compute drivers")

// The template of compute drivers is examples/driver-compute-program with other names. It is stored twice, because
// an embedded file cannot be in another module.
func TestComputeTemplateIsTheExample(t *testing.T) {
	t.Parallel()
	const example = "../../../../../examples/driver-compute-program"
	placeholders := strings.NewReplacer("instar-compute-program", "[[.Binary]]", `Name: "program"`, `Name: "[[.Name]]"`)
	want := map[string]string{}
	err := filepath.WalkDir(example, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || !slices.Contains([]string{".go", ".json"}, filepath.Ext(path)) {
			return err
		}
		name, err := filepath.Rel(example, path)
		if err != nil {
			return err
		}
		dir := "templates/compute"
		if name == "judge_test.go" { // for all kinds of drivers
			dir = "templates/common"
		}
		want[filepath.Join(dir, name+".tmpl")] = placeholders.Replace(read(t, path))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range tree(t, "templates/compute") {
		path := filepath.Join("templates/compute", name)
		if _, found := want[path]; found {
			continue
		}
		if !*update {
			t.Errorf("%s is not in the example: run go generate", path)
		} else if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
	for path, text := range want {
		if *update {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("%s is not the same as in the example: run go generate (%v)", path, err)
		}
	}
}
