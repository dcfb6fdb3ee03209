// Command marks reads the marks of package soak in the tests of some folders: marks FOLDER…
//
// It prints lines of three words: a kind of run, a folder, and a pattern for `go test -run`. The kinds are plain,
// raced, upgrade, story, sequential, host and full. A folder that has tests for `make test` also gets a line of the
// kind short.
package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

func main() {
	for _, folder := range os.Args[1:] {
		if err := list(os.Stdout, folder); err != nil {
			fmt.Fprintln(os.Stderr, "marks:", err)
			os.Exit(1)
		}
	}
}

// list prints the lines of one folder.
func list(out io.Writer, folder string) error {
	tests, err := catalog.Read(folder)
	if err != nil {
		return err
	}

	names := map[catalog.Kind][]string{}
	for _, test := range tests {
		if test.Kind != "" {
			names[test.Kind] = append(names[test.Kind], test.Name)
		}
		if test.IsShort {
			names["short"] = nil
		}
	}

	for _, kind := range slices.Sorted(maps.Keys(names)) {
		pattern := "^(" + strings.Join(names[kind], "|") + ")$"
		if kind == "short" {
			pattern = "." // the marks skip the others
		}
		fmt.Fprintln(out, kind, folder, pattern)
	}
	return nil
}
