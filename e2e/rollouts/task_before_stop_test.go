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

func TestTasksRunBeforeTheSignal(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	journal := filepath.Join(c.Dir, "journal")
	harness.Execute(t, "sh", "-c", `chmod 711 "${0%/*}"; install -m 666 /dev/null "$0"`, journal)

	release := func(version int, then string) {
		c.ApplyDeclarations(fmt.Sprintf(`service "worker" {
  compute "process" { command = ["sh", "-c", "trap 'echo signal $V >>$OUT; exit' TERM; sleep 3600 & wait"] }
  port "admin" {}
  env   = { V = %d, OUT = %q }
  grace = "6s"
  task "tell" {
    when    = "before_stop"
    command = ["sh", "-c", "test ${port.admin} -gt 0 && echo told $V >>$OUT; %s"]
  }
  task "last" {
    when    = "before_stop"
    command = ["sh", "-c", "echo last $V >>$OUT"]
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, version, journal, then))
	}
	awaitJournal := func(want string) {
		c.Await(want, func() bool {
			text, _ := os.ReadFile(journal)
			return strings.HasSuffix(strings.Join(strings.Fields(string(text)), " "), want)
		})
	}
	awaitEvent := func(want string) {
		c.Await(want, func() bool { return strings.Contains(c.Must("events"), want) })
	}

	release(1, "true")
	c.FailsSaying([]string{"task", "run", "worker", "tell"}, "instar service restart worker")
	release(2, "echo the queue is closed; exit 3")
	awaitJournal("told 1 last 1 signal 1")
	if events := c.Must("events"); strings.Contains(events, "although") {
		t.Errorf("a success has an event:\n%s", events)
	}

	t.Log("a failure is an event, and stops nothing")
	release(3, "sleep 3600")
	awaitJournal("told 2 last 2 signal 2")
	awaitEvent("although its task tell exited with status 3")
	awaitEvent("the queue is closed")

	t.Log("a command that hangs leaves the program time for its signal")
	c.Must("service", "delete", "-yes", "-wait", "worker")
	awaitJournal("told 3 signal 3")
	awaitEvent("its task last had no time left")
}
