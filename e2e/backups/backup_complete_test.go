package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// A backup names each volume that it lacks, fails, and deletes no older snapshot. It says that the data is not
// encrypted.
func TestI11BackupThatOmitsDataIsNotGreen(t *testing.T) {
	t.Parallel()
	disk, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(disk)) })
	harness.FailOn(t, os.Chmod(disk, 0o777))
	config := filepath.Join(t.TempDir(), "instard.hcl")
	text := fmt.Sprintf("volumes { allow = [%q] }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n",
		disk)
	harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	c.ApplyDeclarations(lockingWriter(c, "gone", "1", "") + lockingWriter(c, "pictures", "1", "shared = true") +
		lockingWriter(c, "files", "1", fmt.Sprintf("source = %q", disk)))
	c.Must("service", "delete", "gone", "-yes")
	c.Await("the service is deleted", func() bool {
		_, err := c.Node.API.Service(t.Context(), "gone", 0)
		return core.IsNotFound(err)
	})

	backup := filepath.Join(c.Dir, "backup")
	harness.FailOn(t, os.Mkdir(backup, 0o755))
	c.Must("snapshot", "save", "-to", backup)
	older, err := filepath.Glob(filepath.Join(backup, "*.instar"))
	harness.FailOn(t, err)
	nightly := func() core.Schedule {
		page, err := c.Node.API.Schedules(t.Context(), client.List{})
		harness.FailOn(t, err)
		return page.Items[0]
	}
	set := []string{"snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", backup, "-keep", "1", "-volumes"}
	c.MustContain(c.Must(set...), "not encrypted")
	c.Await("the schedule has run", func() bool { return nightly().Last != nil })
	if _, err := os.Stat(older[0]); err != nil {
		t.Errorf("an incomplete snapshot has replaced an older one: %v", err)
	}
	failing := nightly().Failing
	if failing == nil || strings.Contains(failing.Error, "gone") || strings.Contains(failing.Error, "pictures") {
		t.Fatalf("the schedule fails with %+v; it must save the shared volume, and that of the deleted service", failing)
	}
	c.MustContain(failing.Error, "files/data")

	file := filepath.Join(c.Dir, "now.instar")
	c.MustContain(c.MustFail("snapshot", "save", file, "-volumes"), "lacks data: files/data",
		"not encrypted")
	c.MustContain(c.Must("snapshot", "inspect", file), "not encrypted")
	for _, path := range []string{file, filepath.Join(backup, nightly().Last.Name)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s is not private: %v, %v", path, info, err)
		}
	}
	accept := []string{"-accept-missing", "files/data"}
	c.Must(append([]string{"snapshot", "save", file, "-volumes"}, accept...)...)
	c.Must(append(set, accept...)...)
	c.Await("the corrected schedule succeeds", func() bool { return nightly().Failing == nil })
	if _, err := os.Stat(older[0]); err == nil {
		t.Error("the schedule has not pruned")
	}
}
