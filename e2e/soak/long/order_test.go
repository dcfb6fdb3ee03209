package main

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// realJobs returns the jobs of this repository that `make test-changed` can run, and all its files.
func realJobs(t *testing.T) (jobs []job, files []string) {
	t.Helper()
	t.Chdir("../../..")

	var folders []string
	failOn(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !entry.IsDir():
			files = append(files, path)
		case slices.Contains([]string{".git", "build", "dist", "testdata"}, entry.Name()):
			return fs.SkipDir
		default:
			folders = append(folders, path)
		}
		return nil
	}))

	jobs, err := findJobs(folders, "trixie")
	failOn(t, err)
	return slices.DeleteFunc(jobs, func(j job) bool { return j.takesHours }), files
}

func TestSubjectsFitTheTree(t *testing.T) {
	jobs, files := realJobs(t)
	for _, s := range subjects {
		for prefix := range strings.FieldsSeq(s.paths) {
			if !slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(file, prefix) }) {
				t.Errorf("subjects.go: no path begins with %s", prefix)
			}
		}
		for pattern := range strings.FieldsSeq(s.tests) {
			if !slices.ContainsFunc(jobs, func(j job) bool { return matches(pattern, j) }) {
				t.Errorf("subjects.go: %s has no long test", pattern)
			}
		}
	}

	for _, file := range files {
		isSource := strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
		isProduct := isSource && !strings.HasPrefix(file, "e2e/")
		if isProduct && len(testsOf(file)) < 2 {
			t.Errorf("subjects.go: %s has no subject", file)
		}
	}
}

func TestOrder(t *testing.T) {
	jobs, _ := realJobs(t)
	const comparison, converter = "core/platform/compare/compare.go", "core/platform/compose/service.go"
	for _, tt := range []struct {
		changes []change
		first   string
	}{
		{[]change{{comparison}, {converter}}, "e2e/volumes/volume_verify_test.go"},
		{[]change{{converter}, {comparison}}, "e2e/compose/beside_test.go"},
		{[]change{{"CHANGELOG.md", "core/feature/volumes/DESIGN.md"}, {converter}}, "e2e/compose/beside_test.go"},
		{[]change{{converter, "e2e/routes/firewalld_test.go"}}, "e2e/routes/firewalld_test.go"},
		{[]change{{"core/node/volumes/mariadb.go"}}, "e2e/volumes/volume_mariadb_test.go"},
	} {
		sortByChanges(jobs, tt.changes, "one")
		if !strings.HasPrefix(jobs[0].test.File, tt.first) {
			t.Errorf("after %v, the first test is in %s, want %s", tt.changes, jobs[0].test.File, tt.first)
		}
	}
}

func TestTheRestTurnsWithTheCommit(t *testing.T) {
	jobs, _ := realJobs(t)
	const share = 30

	hadTurn := map[string]bool{}
	for commit := range 200 {
		sortByChanges(jobs, nil, fmt.Sprint(commit))
		for _, j := range jobs[:share] {
			hadTurn[j.String()] = true
		}
	}
	if len(hadTurn) != len(jobs) {
		t.Errorf("%d of %d tests had a turn", len(hadTurn), len(jobs))
	}
}

func TestChangesSinceTheRelease(t *testing.T) {
	t.Chdir(t.TempDir())
	repo := repository(".")
	git := func(args ...string) string {
		out, err := repo.git(append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
		failOn(t, err)
		return out
	}
	commit := func(path, text string) {
		write(t, path, text)
		git("add", "-A")
		git("commit", "--no-gpg-sign", "-m", "a change")
	}
	version := func() string {
		v, err := repo.version()
		failOn(t, err)
		return v
	}

	git("init")
	commit("released.go", "1")
	commit(lastRelease, git("rev-parse", "HEAD"))
	commit("a b/größe.go", "2")
	versions := []string{version()}
	for _, text := range []string{"3", "4"} {
		write(t, "new.go", text)
		versions = append(versions, version())
	}

	changes, err := repo.changesSinceRelease()
	failOn(t, err)
	got := fmt.Sprintf("%q", slices.DeleteFunc(changes, func(c change) bool { return len(c) == 0 }))
	if want := `[["new.go"] ["a b/größe.go"] ["` + lastRelease + `"]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if len(slices.Compact(slices.Clone(versions))) != 3 {
		t.Errorf("an edit has not changed the version: %v", versions)
	}
}
