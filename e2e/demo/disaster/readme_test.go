package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

const root = "../../../"

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func commandsOf(page string) (commands []string) {
	for _, match := range regexp.MustCompile(`(?m)^instar (.*?) +# `).FindAllStringSubmatch(page, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

func TestREADMEShowsWhatIsRun(t *testing.T) {
	readme := readFile(t, root+"README.md")

	// cluster up needs systemd. TestFromBareMachines of e2e/host runs it.
	up := regexp.MustCompile(`cluster up -[^"]+`).FindString(readFile(t, root+"e2e/host/up_test.go"))
	up = strings.Replace(up, " ops@", " -install-programs ops@", 1) // copies, backups and the address need programs
	if got, want := commandsOf(readme), []string{up, apply, initRepo, schedule, checkAll}; !slices.Equal(got, want) {
		t.Errorf("the README has the commands %q, want %q", got, want)
	}

	overlay := regexp.MustCompile("# compose.instar.hcl\n([^`]+)").FindStringSubmatch(readme)
	if len(overlay) < 2 || !strings.HasPrefix(readFile(t, "shop/compose.instar.hcl"), overlay[1]) {
		t.Error("the demo's compose.instar.hcl does not begin with that of the README")
	}

	page := readFile(t, root+"docs/start/demos.md")
	for _, e := range append([]event{{name: ensembleEvent}}, events...) {
		if !strings.Contains(page, "\n| "+e.name+" ") {
			t.Errorf("the table in demos.md lacks the event %q", e.name)
		}
	}
}

func TestWorstDay(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Processor(t)

	demo := exec.CommandContext(t.Context(), "make", "-C", root, "demo-disaster")
	demo.Env = append(os.Environ(), "TMPDIR=") // that of the tests may be in memory
	if out, err := demo.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
