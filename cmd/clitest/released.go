// Package clitest helps to test the programs: it checks that they keep the command line of earlier versions, generates
// the reference of their commands, and opens terminals.
package clitest

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// releasedDir has the commands and flags of earlier versions, in COMMIT-PROGRAM.txt.
const releasedDir = "../../e2e/testdata/released"

var release = flag.String("release", "", "write the commands and flags of the release `COMMIT`")

// KeepsReleased fails the test for each command and flag of an earlier version that app does not accept.
func KeepsReleased(t *testing.T, app *cli.App) {
	t.Helper()
	app.Setup()
	current := list(app.Name, app.Flags, app.Commands)
	if *release != "" {
		file := filepath.Join(releasedDir, *release+"-"+app.Name+".txt")
		if err := os.WriteFile(file, []byte(strings.Join(current, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob(filepath.Join(releasedDir, "*-"+app.Name+".txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no lists for %s, %v", releasedDir, app.Name, err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			line = strings.TrimSpace(line)
			if !slices.Contains(current, line) {
				t.Errorf("%s has %q, which is not accepted any more", filepath.Base(file), line)
			}
		}
	}
}

// list returns the sorted commands and flags below a command, also by their aliases: "instar apply", "instar apply -var
// VALUE".
func list(path string, flags []cli.Flag, commands []*cli.Command) []string {
	lines := []string{path}
	for _, f := range flags {
		value := ""
		if documented, ok := f.(cli.DocGenerationFlag); ok && documented.TakesValue() {
			value = " VALUE"
		}
		for _, name := range f.Names() {
			lines = append(lines, path+" -"+name+value)
		}
	}
	for _, c := range commands {
		for _, name := range c.Names() {
			lines = append(lines, list(path+" "+name, c.Flags, c.Subcommands)...)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
