package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// hastyTest passes on a machine that never makes it wait for longer than 50 ms. It looks for five seconds at most.
const hastyTest = `package a

import (
	"testing"
	"time"
)

func TestHasty(t *testing.T) {
	for range 5000 {
		began := time.Now()
		time.Sleep(time.Millisecond)
		if time.Since(began) > 50*time.Millisecond {
			t.Fatal("too late")
		}
	}
}
`

func TestRepeatingFindsATestThatDependsOnSpeed(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	write(t, "go.mod", "module m\ngo 1.24\n")
	write(t, "a/a_test.go", hastyTest)

	var printed strings.Builder
	s := &scheduler{
		out: &printed, places: 1, load: func() float64 { return 1 }, execute: newExecutor(t.TempDir(), "env").execute,
	}
	err := runRepeated(t.Context(), options{rounds: 2, parts: []string{"a"}}, nil, s)

	const last = "FAIL a #1\nFAIL a #2\n0 passed, 2 failed, 0 skipped\n"
	if !errors.Is(err, errFailed) || !strings.HasSuffix(printed.String(), last) {
		t.Errorf("%v\n%s", err, &printed)
	}
	if !regexp.MustCompile(`(?s)-test.shuffle \d+.*too late`).MatchString(printed.String()) {
		t.Errorf("the order of the tests or the failure is missing:\n%s", &printed)
	}
}

func TestChangedFolders(t *testing.T) {
	changes := []change{{"b/b.go", "README.md"}, {"a/a.go", "b/b_test.go", "untested/u.go"}}
	if got := fmt.Sprint(changedFolders(changes, []string{"./a", "./b", "./c"})); got != "[./b ./a]" {
		t.Errorf("got %s", got)
	}
}
