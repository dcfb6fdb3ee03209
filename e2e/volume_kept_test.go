package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// diary declares a service that appends a word to the file log in its volume at each start.
type diary struct {
	name, volume, word string
	inVolume, more     string // further lines of the volume block and of the service
}

func (d diary) write(t *testing.T, dir string) string {
	t.Helper()
	file := filepath.Join(dir, d.name+".hcl")
	text := fmt.Sprintf(`service %q {
  count = 1
  artifact { source = %q }
  compute "process" { command = ["sh", "-c", "echo %s >> data/log && exec ./hello 127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  volume %q {
    path = "data"
    %s
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %s
}
`, d.name, built.hello+"/hello", d.word, d.volume, d.inVolume, d.more)
	failOn(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (c *cluster) applyDiary(d diary) string {
	c.Helper()
	return c.must("apply", "-yes", d.write(c.T, c.dir))
}

// wantDiary compares the words in a directory of the node's volumes, such as db/data/1.
func (c *cluster) wantDiary(volume, want string) {
	c.Helper()
	data, err := os.ReadFile(filepath.Join(c.node.DataDir(), "volumes", volume, "log"))
	if got := strings.Join(strings.Fields(string(data)), " "); got != want {
		c.Fatalf("volume %s has %q (%v), want %q", volume, got, err, want)
	}
}

// failsSaying runs the client, which must fail with all of the parts in its output.
func (c *cluster) failsSaying(args []string, parts ...string) {
	c.Helper()
	code, out := c.instar(args...)
	for _, part := range parts {
		if code != 1 || !strings.Contains(out, part) {
			c.Fatalf("instar %s: exit code %d, want 1 and %q\n%s", strings.Join(args, " "), code, part, out)
		}
	}
}

// A renamed volume and a renamed service are refused, also with -yes. The commands that the refusal names keep the
// data.
func TestRenamesKeepTheData(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.applyDiary(diary{name: "db", volume: "data", word: "one"})

	renamed := diary{name: "db", volume: "files", word: "two"}
	file := renamed.write(t, c.dir)
	c.failsSaying([]string{"plan", file}, "would start without the data of volume db/data",
		"instar volume rename db/data db/files")
	c.failsSaying([]string{"apply", "-yes", file}, `start_without = ["volume:db/data"]`)
	c.failsSaying([]string{"volume", "rename", "db/data", "db/files"}, "uses the volume")
	c.must("service", "scale", "db", "0", "-wait")
	c.must("volume", "rename", "db/data", "db/files")
	c.failsSaying([]string{"service", "scale", "db", "1"}, "was renamed to db/files")
	c.applyDiary(renamed)
	c.wantDiary("db/files/1", "one two")
	c.failsSaying([]string{"rollback", "db"}, "was renamed to db/files")

	c.must("service", "delete", "db", "-yes", "-wait")
	successor := diary{name: "pg", volume: "files", word: "three"}
	c.failsSaying([]string{"apply", "-yes", successor.write(t, c.dir)}, "instar volume rename db/files pg/files")
	c.must("volume", "rename", "db/files", "pg/files")
	c.applyDiary(successor)
	c.wantDiary("pg/files/1", "one two three")

	out := c.applyDiary(diary{name: "pg", volume: "fresh", word: "four", more: `start_without = ["volume:pg/files"]`})
	if !strings.Contains(out, "it starts without the data of volume pg/files") {
		t.Errorf("the plan does not say that the service starts empty:\n%s", out)
	}
	c.wantDiary("pg/fresh/1", "four")
	c.wantDiary("pg/files/1", "one two three")
}

// A rollback restores the data of the switch and names the snapshot. An older snapshot of the same revision is no
// substitute.
func TestRollbackRestoresOnlyTheDataOfTheSwitch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	d := diary{name: "db", volume: "data", word: "one", inVolume: "snapshot = true\nsnapshot_by = \"restart\""}
	c.applyDiary(d)
	c.must("volume", "snapshot", "db")
	c.await("the instance has started again", func() bool {
		data, _ := os.ReadFile(filepath.Join(c.node.DataDir(), "volumes/db/data/1/log")) // an error is no match
		return string(data) == "one\none\n"
	})
	d.word = "two"
	c.applyDiary(d)
	if out := c.must("rollback", "db", "-restore-data"); !strings.Contains(out, "from snapshot r2") {
		t.Errorf("the rollback does not name the snapshot:\n%s", out)
	}
	c.wantDiary("db/data/1", "one one one")

	c.applyDiary(d)
	c.must("volume", "snapshot", "remove", "db", "r4", "-yes")
	c.failsSaying([]string{"rollback", "db", "-restore-data"}, "no snapshot of the data that revision 1 of db has left")
	c.wantDiary("db/data/1", "one one one two")
}

// A restore is the first to create the directory of volumes. The user of the instance must be able to pass it.
func TestRestoredVolumeIsUsableInAnOpenDataDirectory(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	open := func(dir string) {
		failOn(t, os.MkdirAll(dir, 0o700))
		failOn(t, os.Chmod(dir, 0o755))
	}
	c := startCluster(t, node.Options{}, open)
	c.applyDiary(diary{name: "db", volume: "data", word: "one"})
	c.must("service", "scale", "db", "0", "-wait")
	c.must("volume", "snapshot", "db")
	snapshots, err := os.ReadDir(filepath.Join(c.node.DataDir(), "volumes/.snapshots/db"))
	failOn(t, err)
	file := filepath.Join(c.dir, "all.instar")
	c.saved(file, "-volumes")
	c.loseMachine()
	open(c.node.DataDir())
	c.restore(file)
	c.must("recovery", "approve", "-missing", "-yes")
	c.must("volume", "restore", "db", snapshots[0].Name(), "-yes")
	if info, err := os.Stat(filepath.Join(c.node.DataDir(), "volumes")); err != nil || info.Mode().Perm() != 0o711 {
		t.Fatalf("other users cannot pass the directory of volumes: %v, %v", info.Mode(), err)
	}
	c.must("service", "scale", "db", "1", "-wait")
	c.wantDiary("db/data/1", "one one")
}
