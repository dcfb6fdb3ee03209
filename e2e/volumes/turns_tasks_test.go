package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// memberTasks write into the journal of their member, which only its user may do.
const memberTasks = `task "mark" {
    on      = "primary"
    command = ["sh", "-ec", "echo $(date +%s%N) $INSTAR_SERVICE marked - >>data/journal; echo at $INSTAR_SERVICE"]
  }
  task "save" {
    on       = "standby"
    schedule = "* * * * *"
    command  = ["sh", "-ec", "echo $(date +%s%N) $INSTAR_SERVICE saved - >>data/journal; test -e data/repaired"]
  }
  task "long" {
    on      = "standby"
    command = ["sh", "-ec", <<-EOT
      note() { echo $(date +%s%N) $INSTAR_SERVICE $1 - >>data/journal; }
      trap 'sleep 3; note left; exit' TERM
      note joined
      sleep 600 & wait
    EOT
    ]
  }
  ensemble {`

func TestTasksAndCallersOfAnEnsemble(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newTurns(t)
	c.Says("mark in the live volumes of the primary", "plan", c.File(c.text("1", "ensemble {", memberTasks)))
	c.apply("1", "ensemble {", memberTasks)

	c.step("a schedule runs once, and any member ends its problem", func(t *testing.T) {
		hasProblem := func() bool {
			out, _ := c.Nodes[c.At].CLI(c.Ctx, "status", "db") // a problem may be an exit code
			return strings.Contains(out, "task save has failed")
		}
		c.until("the problem", hasProblem)
		c.fails("one schedule for all members", "task", "pause", "db-2", "save")
		c.Must("task", "pause", "db")
		c.judged = 0
		if saved := slices.Compact(c.who("saved", "")); !slices.Equal(saved, []string{"db-2"}) {
			t.Errorf("it ran on %v, want one standby", saved)
		}

		for _, member := range []string{"db-2", "db-3"} {
			_, dir := c.home(member)
			harness.FailOn(t, os.WriteFile(filepath.Join(dir, "repaired"), nil, 0o644))
		}
		c.Must("task", "run", "db-3", "save")
		c.Must("task", "resume", "db")
		c.until("the end of the problem", func() bool { return !hasProblem() })
		c.Must("task", "pause", "db")
	})

	c.step("the primary keeps its files", func(t *testing.T) {
		_, dir := c.home("db-1")
		owner := durable.Owner(dir)
		c.fails("runs on the primary", "task", "run", "db-2", "mark")
		c.Must("task", "run", "db", "mark")
		c.Says("at db-1", "task", "logs", "db", "mark")
		if marked := c.who("marked", ""); !slices.Equal(marked, []string{"db-1"}) || durable.Owner(dir) != owner {
			t.Errorf("it ran on %v; the owner was %d, and is %d", marked, owner, durable.Owner(dir))
		}
	})

	c.step("a task outlasts a snapshot, and ends before its member starts again", func(t *testing.T) {
		c.Must("task", "run", "db", "long", "-detach")
		c.await("joined", 1)
		c.fails("runs already", "task", "run", "db-3", "long")
		c.Must("volume", "snapshot", "db")
		if ended := slices.Concat(c.who("stop", ""), c.who("left", "")); len(ended) > 0 {
			t.Errorf("the snapshot has stopped %v", ended)
		}

		c.Must("service", "restart", "db-2", "-wait")
		order := slices.DeleteFunc(c.journal()[c.judged:], func(e memberEvent) bool {
			return e.what != "left" && e.what != "start"
		})
		if len(order) != 2 || order[0].what != "left" {
			t.Errorf("the order is %v", order)
		}
		c.Says("db-2 has stopped", "task", "history", "db", "long")
	})

	c.step("a majority is enough for callers", func(*testing.T) {
		app := func(version int) string {
			return c.File(fmt.Sprintf(`service "app" {
			  compute "process" { command = ["sleep", "360%d"] }
			  depends_on = ["db"]
			  in_order   = true
			  rollout { bake = "0s" }
			}`, version))
		}
		i, _ := c.home("db-3")
		c.Must("node", "drain", c.Names[i], "-wait")
		c.Must("apply", "-yes", "-timeout", "2m", app(1))
		c.Must("apply", "-yes", "-timeout", "2m", app(2))
	})
}
