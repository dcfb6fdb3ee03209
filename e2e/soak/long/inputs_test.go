package main

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
)

const twoTests = `package a

import "github.com/instarhq/instar/e2e/lib/harness"

func TestMain(m *M) { prepare() }
func prepare()      {}

// TestGuide follows a page.
func TestGuide(t *T) { read("start/guide.md"); simulate.Replay() }
func TestOther(t *T) { serve(&shop{}) }

type shop struct{}

func (*shop) ServeHTTP() { answer(200) }
`

func TestAnEditOwesWhatDependsOnIt(t *testing.T) {
	const all = "TestGuide TestOther plugins/ec2 benchmarks TestLife"
	files := map[string]string{
		"CHANGELOG.md": "old", "docs/start/guide.md": "old", "docs/operation/cluster.md": "old",
		"docs/drivers/ec2.md": "old", "core/DESIGN.md": "old", "cmd/templates/README.md": "old",
		"e2e/testdata/shop.hcl": "old", "core/core.go": "package core\n\n// old\n//go:embed a\nconst limit = 1\n",
		"core/core_test.go": "package old", "plugins/ec2/ec2_test.go": "package old",
		"e2e/lib/harness/machines.go": `package harness; const page = "docs/operation/cluster.md"`,
		"e2e/lib/harness/wait.go":     `package harness; import "github.com/instarhq/instar/e2e/lib/need"`,
		"e2e/lib/need/need.go":        "package need; const old = 1",
		"sdk/mutant/mutant.go":        "package mutant; const old = 1",
		"plugins/ec2/mutant_test.go":  `package ec2; import "github.com/instarhq/instar/sdk/mutant"`,
		"cmd/instar/main.go":          `package main; import "github.com/instarhq/instar/core"`,
		"e2e/testdata/a/a.go":         "package old",
		"e2e/a/a_test.go":             twoTests,
		"e2e/simulate/judge.go":       "package old",
		"e2e/bench/store/main.go":     "package old",
		"e2e/host/image":              "old",
		"go.mod":                      "require (\n\tgithub.com/instarhq/instar/sdk v0.1.0\n\tgo.etcd.io/bbolt v1.4.0\n)\n",
		"plugins/ec2/go.sum":          "github.com/instarhq/instar/sdk v0.1.0/go.mod h1:old\n",
		"ledger.json":                 "old",
		"e2e/host/life_test.go":       "package life\nfunc TestLife(t *T) {}",
	}

	t.Chdir(t.TempDir())
	repo := repository(".")
	_, err := repo.git("init")
	failOn(t, err)
	for name, text := range files {
		write(t, name, text)
	}

	jobs := []job{
		{folder: "e2e/a"}, {folder: "e2e/a"}, {folder: "plugins/ec2"}, {folder: "benchmarks"}, {folder: "e2e/host"},
	}
	jobs[0].test.Name, jobs[1].test.Name = "TestGuide", "TestOther"
	jobs[4].test.Name = "TestLife"
	before, err := repo.keysOf(jobs, "ledger.json")
	failOn(t, err)

	for _, edit := range []struct{ file, from, to, owed string }{
		{"CHANGELOG.md", "old", "new", ""},
		{"core/DESIGN.md", "old", "new", ""},
		{"ledger.json", "old", "new", ""},
		{"go.mod", "v0.1.0", "v1.1.0", ""},
		{"plugins/ec2/go.sum", "v0.1.0/go.mod h1:old", "v1.1.0/go.mod h1:new", ""},
		{"go.mod", "v1.4.0", "v1.4.1", all},
		{"docs/start/guide.md", "old", "new", "TestGuide"},
		{"docs/operation/cluster.md", "old", "new", "TestGuide TestOther TestLife"},
		{"docs/drivers/ec2.md", "old", "new", "plugins/ec2"},
		{"core/core.go", "// old", "// new\n// and longer", ""},
		{"core/core.go", "embed a", "embed b", all},
		{"core/core.go", "= 1", "= 2", all},
		{"cmd/templates/README.md", "old", "new", all},
		{"e2e/testdata/shop.hcl", "old", "new", all},
		{"e2e/testdata/a/a.go", "old", "new", all},
		{"e2e/lib/need/need.go", "old", "new", "TestGuide TestOther"},
		{"sdk/mutant/mutant.go", "old", "new", "plugins/ec2"},
		{"e2e/simulate/judge.go", "old", "new", "TestGuide"},
		{"e2e/bench/store/main.go", "old", "new", "benchmarks"},
		{"e2e/host/image", "old", "new", "TestLife"},
		{"core/core_test.go", "old", "new", ""},
		{"plugins/ec2/ec2_test.go", "old", "new", "plugins/ec2"},
		{"e2e/a/a_test.go", "follows a page", "reads", ""},
		{"e2e/a/a_test.go", "type shop", "func TestNew(t *T) {}\ntype shop", ""},
		{"e2e/a/a_test.go", "read(", "follow(", "TestGuide"},
		{"e2e/a/a_test.go", "200", "500", "TestOther"},
		{"e2e/a/a_test.go", "      {}", " { build() }", "TestGuide TestOther"},
	} {
		write(t, edit.file, strings.Replace(files[edit.file], edit.from, edit.to, 1))
		after, err := repo.keysOf(jobs, "ledger.json")
		failOn(t, err)
		write(t, edit.file, files[edit.file])

		var owed []string
		for _, j := range jobs {
			if after[j.String()] != before[j.String()] {
				owed = append(owed, cmp.Or(j.test.Name, j.folder))
			}
		}
		if !slices.Equal(owed, strings.Fields(edit.owed)) {
			t.Errorf("%q in %s owes %v, want %s", edit.to, edit.file, owed, edit.owed)
		}
	}

	failOn(t, os.Remove("e2e/testdata/shop.hcl"))
	after, err := repo.keysOf(jobs, "ledger.json")
	failOn(t, err)
	if after["e2e/a TestOther"] == before["e2e/a TestOther"] {
		t.Error("a deleted file owes nothing")
	}
}
