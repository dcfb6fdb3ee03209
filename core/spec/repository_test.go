package spec_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// commitFiles is a repository.
type commitFiles map[string]string

func (c commitFiles) ListFiles(string) ([]string, error) { return []string{"a.hcl"}, nil }

func (c commitFiles) ReadFile(name string) ([]byte, error) {
	if content, exists := c[name]; exists {
		return []byte(content), nil
	}
	return nil, fs.ErrNotExist
}

func evaluateCommit(t *testing.T, declaration string, varFiles ...string) (core.Set, string) {
	t.Helper()
	files, diags := spec.LoadRepository(commitFiles{
		"prod/a.hcl": declaration, "lib/t": "${file(name)}", "lib/text": "shared",
	}, "prod")
	var set core.Set
	if !diags.HasErrors() {
		set, diags = files.Evaluate(spec.Options{VarFiles: varFiles})
	}
	return set, strings.Join(strings.Fields(text(t, diags, files.Files())), " ")
}

func TestRepositoryReadsNothingOfTheMachine(t *testing.T) {
	dir := t.TempDir()
	private := filepath.Join(dir, "private")
	if err := os.WriteFile(private, []byte(`v = "of the leader"`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	t.Setenv("INSTAR_VAR_v", "of the leader")
	if set, problems := evaluateCommit(t,
		`config "c" { data = templatefile("../lib/t", { name = "text" }) }`); problems != "" ||
		string(set.Configs[0].Data) != "shared" {
		t.Errorf("%+v %s", set, problems)
	}
	for declaration, want := range map[string]string{
		`locals { a = file("PRIVATE") }`:                                "outside the repository",
		`locals { a = filebase64("../../../../../../..PRIVATE") }`:      "outside the repository",
		`locals { a = templatefile("PRIVATE", {}) }`:                    "outside the repository",
		`locals { a = templatefile("../lib/t", { name = "PRIVATE" }) }`: "outside the repository",
		`locals { a = file("../private") }`:                             "does not exist",
		`variable "v" {}`:                                               "var_files of the source",
		"service \"a\" {\nartifact { source = \"../private\" }\n}":      "Artifact in a repository",
		"secret \"a\" {\nfrom \"file\" { path = \"PRIVATE\" }\n}":       "cannot set the value",
	} {
		if _, got := evaluateCommit(t, strings.ReplaceAll(declaration, "PRIVATE", private)); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", declaration, got, want)
		}
	}
	if _, got := evaluateCommit(t, `variable "v" {}`, "private"); !strings.Contains(got, "does not exist") {
		t.Errorf("a variable file of the machine: %q", got)
	}
}

func TestRepositoryHasBoundedCost(t *testing.T) {
	list := "[" + strings.Repeat("{},", 500) + "]"
	loops := fmt.Sprintf("[for a in %[1]s : [for b in %[1]s : [for c in %[1]s : %[1]s]]]", list)
	var defaults strings.Builder
	for i := range 40 {
		fmt.Fprintf(&defaults, "variable \"v%d\" { default = [for a in %s : 1] }\n", i, list)
	}
	for name, c := range map[string]struct{ declaration, want string }{
		"large file": {"#" + strings.Repeat("x", 1<<20), "at most 1 MiB"},
		"long list": {
			`locals { a = distinct(concat(range(1000), range(1000), range(1000))) }`, "at most 2000 elements",
		},
		"loops":           {"locals { a = " + loops + " }", "too much work"},
		"loops in a type": {`variable "v" { type = object({ a = optional(any, ` + loops + `) }) }`, "too much work"},
		"many defaults":   {defaults.String(), "too much work"},
		"nested defaults": {
			fmt.Sprintf("variable \"v\" {\ntype = list(object({ a = optional(list(object({ b = optional(any, %[1]s) "+
				"})), %[1]s) }))\ndefault = %[1]s\n}", list), "too much work",
		},
	} {
		if _, got := evaluateCommit(t, c.declaration); !strings.Contains(got, c.want) {
			t.Errorf("%s: %.300q, want %q", name, got, c.want)
		}
	}
}
