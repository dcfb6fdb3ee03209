package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A search has each line once, from all nodes and revisions, after a restart and after the deletion of the service.
func TestOutputIsSearchedOnAllNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	file := filepath.Join(tr.Dir, "w.hcl")
	words := func(flags ...string) (all string) {
		for line := range strings.Lines(tr.Must(t, 1, append([]string{"logs", "w"}, flags...)...)) {
			_, text, _ := strings.Cut(line, " ")
			all += " " + text
		}
		return strings.Join(strings.Fields(all), " ")
	}
	for version := 1; version <= 2; version++ {
		harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "w" {
  count = 3
  artifact { source = %q }
  compute "process" { command = ["/bin/sh", "-c", "trap 'echo bye; exit' TERM; echo ERROR%d >&2; sleep 600 & wait"] }
  spread { attribute = "node.name" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, harness.Built.Hello, version), 0o600))
		tr.Must(t, 0, "apply", "-yes", file)
		tr.Await(t, "all instances have written", func() bool { return strings.Count(words("-all"), "ERROR") == 3*version })
		if version == 1 {
			harness.FailOn(t, tr.Nodes[2].Restart(tr.Ctx))
			harness.FailOn(t, tr.AwaitReady(tr.Ctx))
		}
	}
	tr.Must(t, 0, "service", "delete", "w", "-yes", "-wait")
	for flags, want := range map[string]string{
		"-since 2d -grep error": "ERROR1 ERROR1 ERROR1 ERROR2 ERROR2 ERROR2",
		"-revision 1":           "ERROR1 ERROR1 ERROR1 bye bye bye",
		"-grep ERROR -tail 4":   "ERROR1 ERROR2 ERROR2 ERROR2",
		"-until 1h":             "",
	} {
		if got := words(strings.Fields(flags)...); got != want {
			t.Errorf("logs w %s: %q, want %q", flags, got, want)
		}
	}
	harness.FailOn(t, tr.Nodes[2].Kill())
	if got := words("-all"); !strings.Contains(got, tr.Names[2]+" may be missing") || !strings.Contains(got, "ERROR2") {
		t.Errorf("without a node: %q", got)
	}
}
