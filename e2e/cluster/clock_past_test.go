package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const keepsOne = "snapshot = true\nkeep_snapshots = 1"

const everyMinute = `task "tick" {
  schedule = "* * * * *"
  command  = ["true"]
}`

// A node runs with a clock that is 30 days ahead. After its correction, nothing waits for that date, and nothing from
// then counts as the newest.
func TestClockWasAhead(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	bin, clocks := filepath.Join(t.TempDir(), "bin"), clock.New(t.TempDir())
	harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))
	wrap := func(command []string) []string { return clocks.Wrap(1, command) }
	c := harness.StartCluster(t, node.Options{Bin: bin, Wrap: wrap}, func(string) {})
	deploy := func(word string) {
		c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: word, InVolume: keepsOne, More: everyMinute})
	}
	files := filepath.Join(c.Dir, "files")

	deploy("one")
	harness.FailOn(t, clocks.Set(1, 30*24*time.Hour))
	c.Restart()
	deploy("two")
	c.Must("snapshot", "save", "-to", files)
	baking := harness.Diary{Name: "shop", Volume: "data", Word: "one"}
	c.ApplyDiary(baking)
	baking.Word = "two"
	file := baking.Write(t, c.Dir)
	harness.ScriptIn(t, c.Dir, `sed -i 's/bake = "0s"/bake = "10s"/' `+file)
	c.Must("apply", "-yes", "-detach", file)
	c.Await("the rollout bakes", func() bool { return c.Rollout().Phase >= core.RolloutBaking })

	harness.FailOn(t, clocks.Set(1, 0))
	c.Restart()
	c.Must("token", "create", "earlier", "-role", "viewer")
	between := time.Now().Format(time.RFC3339Nano)
	c.Must("token", "create", "later", "-role", "viewer", "-reason", "the-later-one")
	deploy("three")

	c.Subtest("the status and the log tell the time", func(c *harness.Cluster) {
		c.AwaitOutput("which is in the future", "status")
		since := c.Must("audit", "list", "-verb", "token", "-since", between)
		until := c.Must("audit", "list", "-verb", "token", "-until", between)
		c.MustContain(since, "the-later-one", between[:len("2006-01-02")])
		if strings.Count(since, "token.create") != 1 || strings.Count(until, "token.create") != 1 {
			c.Errorf("since %s:\n%suntil then:\n%s", between, since, until)
		}
	})
	c.Subtest("a report has the records of its period", func(c *harness.Cluster) {
		report := filepath.Join(c.Dir, "report.html")
		c.MustContain(c.Must("report", "create", "-framework", "soc2", "-from", "1h", "-to", between, "-out", report),
			"a wrong clock")
		c.Must("report", "verify", report)
		harness.ScriptIn(c.T, c.Dir, "grep -q token:earlier report.html")
	})
	c.Subtest("the last volume snapshot stays", func(c *harness.Cluster) {
		read := func() string {
			return harness.ScriptIn(c.T, c.Node.DataDir(), "cat volumes/.snapshots/db/*/data/log; :")
		}
		c.Await("one is left", func() bool { return strings.Count(read(), "one") == 1 })
		c.MustContain(read(), "two")
	})
	c.Subtest("the last snapshot file stays", func(c *harness.Cluster) {
		c.Must("snapshot", "save", "-to", files)
		last := strings.TrimSpace(harness.ScriptIn(c.T, files, "ls -t | head -1"))
		c.Must("snapshot", "prune", "-in", files, "-keep", "1")
		c.MustContain(strings.Split(c.Must("snapshot", "list", "-in", files), "\n")[1], last)
	})
	c.Subtest("a rollout and a schedule go on", func(c *harness.Cluster) {
		c.Await("the bake ends", func() bool { return c.Rollout().Phase.Good() })
		c.AwaitOutput("task.succeed", "audit", "list", "-since", between, "-verb", "task")
	})
	c.Subtest("a new volume is not taken for lost after a restore", func(c *harness.Cluster) {
		saved := filepath.Join(c.Dir, "saved.instar")
		c.Saved(saved)
		harness.FailOn(c.T, c.Node.Teardown(c.Context()))
		harness.FailOn(c.T, os.RemoveAll(c.Node.DataDir()))
		c.Restore(saved)
		c.ApproveWhenReported()
		c.ApplyDiary(harness.Diary{Name: "new", Volume: "data", Word: "one"})
	})
}
