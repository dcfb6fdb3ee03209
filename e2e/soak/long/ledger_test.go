package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const fourTests = `package a

import "testing"

type marks struct{}

func (marks) Only(*testing.T) {}

var soak marks

func TestFails(t *testing.T)  { soak.Only(t); t.Error("the wrong rows") }
func TestPasses(t *testing.T) { soak.Only(t) }
func TestSkips(t *testing.T)  { soak.Only(t); t.Skip("no engine") }
func TestWaits(t *testing.T)  { soak.Only(t) }
func TestShort(t *testing.T)  {}
`

// Three of four real tests run. The next run goes on with the fourth, and another commit owes them all again.
func TestASoakGoesOn(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	write(t, "go.mod", "module m\n")
	write(t, "e2e/a/a_test.go", fourTests)
	jobs, err := findJobs([]string{"./e2e/a"})
	failOn(t, err)
	jobs, err = ofParts(jobs, []string{"a"})
	failOn(t, err)

	first, err := openLedger(ledgerFile, "one")
	failOn(t, err)
	var printed strings.Builder
	s := &scheduler{out: &printed, places: 2, execute: newExecutor(t.TempDir()).execute, record: first.record}
	o, err := s.run(t.Context(), first.owed(jobs)[:3])
	failOn(t, err)

	got := fmt.Sprint(o.passed, o.failed, o.skipped, strings.Count(printed.String(), "the wrong rows"))
	if got != "1 [e2e/a TestFails] [e2e/a TestSkips] 2" {
		t.Errorf("passed, failed, skipped and printed failures: %s\n%s", got, &printed)
	}
	for version, want := range map[string]string{
		"one": "[e2e/a TestWaits e2e/a TestFails e2e/a TestSkips]",
		"two": "[e2e/a TestWaits e2e/a TestFails e2e/a TestPasses e2e/a TestSkips]",
	} {
		next, err := openLedger(ledgerFile, version)
		failOn(t, err)
		if got := fmt.Sprint(next.owed(jobs)); got != want {
			t.Errorf("%s owes %s, want %s", version, got, want)
		}
	}
}

func TestUnknownPart(t *testing.T) {
	_, err := ofParts(steps, []string{"debain"})
	if err == nil || !strings.HasSuffix(err.Error(), `"debain"; the parts are: benchmarks debian plugins`) {
		t.Errorf("got %v", err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	failOn(t, os.MkdirAll(filepath.Dir(path), 0o755))
	failOn(t, os.WriteFile(path, []byte(text), 0o600))
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
