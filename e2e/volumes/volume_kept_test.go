package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// A renamed volume and a renamed service are refused, also with -yes. The commands that the refusal names keep the
// data.
func TestRenamesKeepTheData(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})

	renamed := harness.Diary{Name: "db", Volume: "files", Word: "two"}
	file := renamed.Write(t, c.Dir)
	c.FailsSaying([]string{"plan", file}, "would start without the data of volume db/data",
		"instar volume rename db/data db/files")
	c.FailsSaying([]string{"apply", "-yes", file}, `start_without = ["volume:db/data"]`)
	c.FailsSaying([]string{"volume", "rename", "db/data", "db/files"}, "uses the volume")
	c.Must("service", "scale", "db", "0", "-wait")
	c.Must("volume", "rename", "db/data", "db/files")
	c.FailsSaying([]string{"service", "scale", "db", "1"}, "was renamed to db/files")
	c.ApplyDiary(renamed)
	c.WantDiary("db/files/1", "one two")
	c.FailsSaying([]string{"rollback", "db"}, "was renamed to db/files")

	c.Must("service", "delete", "db", "-yes", "-wait")
	successor := harness.Diary{Name: "pg", Volume: "files", Word: "three"}
	c.FailsSaying([]string{"apply", "-yes", successor.Write(t, c.Dir)}, "instar volume rename db/files pg/files")
	c.Must("volume", "rename", "db/files", "pg/files")
	c.ApplyDiary(successor)
	c.WantDiary("pg/files/1", "one two three")

	out := c.ApplyDiary(harness.Diary{
		Name: "pg", Volume: "fresh", Word: "four", More: `start_without = ["volume:pg/files"]`,
	})
	if !strings.Contains(out, "it starts without the data of volume pg/files") {
		t.Errorf("the plan does not say that the service starts empty:\n%s", out)
	}
	c.WantDiary("pg/fresh/1", "four")
	c.WantDiary("pg/files/1", "one two three")
}

// A rollback restores the data of the switch and names the snapshot. An older snapshot of the same revision is no
// substitute.
func TestRollbackRestoresOnlyTheDataOfTheSwitch(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	d := harness.Diary{Name: "db", Volume: "data", Word: "one", InVolume: "snapshot = true\nsnapshot_by = \"restart\""}
	c.ApplyDiary(d)
	c.Must("volume", "snapshot", "db")
	c.Await("the instance has started again", func() bool {
		data, _ := os.ReadFile(filepath.Join(c.Node.DataDir(), "volumes/db/data/1/log")) // an error is no match
		return string(data) == "one\none\n"
	})
	d.Word = "two"
	c.ApplyDiary(d)
	if out := c.Must("rollback", "db", "-restore-data"); !strings.Contains(out, "from snapshot r2") {
		t.Errorf("the rollback does not name the snapshot:\n%s", out)
	}
	c.WantDiary("db/data/1", "one one one")

	c.ApplyDiary(d)
	c.Must("volume", "snapshot", "remove", "db", "r4", "-yes")
	c.FailsSaying([]string{"rollback", "db", "-restore-data"}, "no snapshot of the data that revision 1 of db has left")
	c.WantDiary("db/data/1", "one one one two")
}

// A restore is the first to create the directory of volumes. The user of the instance must be able to pass it.
func TestRestoredVolumeIsUsableInAnOpenDataDirectory(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	open := func(dir string) {
		harness.FailOn(t, os.MkdirAll(dir, 0o700))
		harness.FailOn(t, os.Chmod(dir, 0o755))
	}
	c := harness.StartCluster(t, node.Options{}, open)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	c.Must("service", "scale", "db", "0", "-wait")
	c.Must("volume", "snapshot", "db")
	snapshots, err := os.ReadDir(filepath.Join(c.Node.DataDir(), "volumes/.snapshots/db"))
	harness.FailOn(t, err)
	file := filepath.Join(c.Dir, "all.instar")
	c.Saved(file, "-volumes")
	c.LoseMachine()
	open(c.Node.DataDir())
	c.Restore(file)
	c.Must("recovery", "approve", "-missing", "-yes")
	c.Must("volume", "restore", "db", snapshots[0].Name(), "-yes")
	if info, err := os.Stat(filepath.Join(c.Node.DataDir(), "volumes")); err != nil || info.Mode().Perm() != 0o711 {
		t.Fatalf("other users cannot pass the directory of volumes: %v, %v", info.Mode(), err)
	}
	c.Must("service", "scale", "db", "1", "-wait")
	c.WantDiary("db/data/1", "one one")
}
