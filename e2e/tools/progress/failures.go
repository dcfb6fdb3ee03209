package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mostRepeated is the number of failed tests beyond which chance is no likely cause.
const mostRepeated = 5

// failures has the failed tests of a run, for a second attempt.
type failures struct {
	output  map[name][]string // by test, with that of its subtests
	isFinal bool              // something has failed that no second attempt may excuse
}

// add notes the failure of a test, a subtest or a package.
func (f *failures) add(n name, output []string) {
	if slices.ContainsFunc(output, func(line string) bool { return strings.Contains(line, "DATA RACE") }) {
		f.isFinal = true
	}

	if n.test != "" {
		n.test, _, _ = strings.Cut(n.test, "/")
		if f.output == nil {
			f.output = map[name][]string{}
		}
		f.output[n] = append(f.output[n], output...)
		return
	}

	// A test program prints this line when it has run all its tests. After a panic or a timeout, some have not run.
	hasEnded := slices.Contains(output, "FAIL\n")
	hasFailedTest := slices.ContainsFunc(slices.Collect(maps.Keys(f.output)), func(test name) bool {
		return test.pkg == n.pkg
	})
	if !hasEnded || !hasFailedTest {
		f.isFinal = true
	}
}

// write puts a file for each test into a folder, unless the run has failed for good. Its first line has the package and
// the test, and the others have the output.
func (f *failures) write(folder string) error {
	if f.isFinal || len(f.output) > mostRepeated {
		return nil
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}

	number := 0
	for n, output := range f.output {
		number++
		text := n.String() + "\n" + strings.Join(output, "")
		if err := os.WriteFile(filepath.Join(folder, fmt.Sprint(number)), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
