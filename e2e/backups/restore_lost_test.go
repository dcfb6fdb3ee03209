package backups

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// artifact copies the shop, so that the test can delete the copy.
func artifact(c *harness.Cluster) string {
	c.Helper()
	dir := filepath.Join(c.Dir, "artifact")
	harness.FailOn(c.T, os.CopyFS(dir, os.DirFS(harness.Built.Shop)))
	for _, program := range []string{"announce", "shop"} {
		harness.FailOn(c.T, os.Chmod(filepath.Join(dir, program), 0o755))
	}
	return dir
}

// lose deletes the data directory and the source of the artifact.
func lose(c *harness.Cluster, artifact string) {
	c.Helper()
	for _, dir := range []string{filepath.Join(c.Dir, "d"), artifact} {
		harness.FailOn(c.T, os.RemoveAll(dir))
	}
}

func gone(pid int) bool { return syscall.Kill(pid, 0) != nil }

// A snapshot is enough to restore a service after the loss of the data directory and of the artifact's source.
func TestRestoreOfEverything(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	artifact := artifact(c)
	c.Deploy("version=1", "artifact="+artifact)
	file := filepath.Join(c.Dir, "one.instar")
	if m := c.Saved(file, "-artifacts"); len(m.Artifacts) != 1 || len(m.Missing) != 0 {
		t.Fatalf("the snapshot has artifacts %+v, and lacks %+v", m.Artifacts, m.Missing)
	}
	harness.FailOn(t, c.Node.Kill())
	var pids []int
	for _, pid := range c.Drivers() {
		pids = append(pids, pid)
	}
	for _, pid := range c.Births.Alive() {
		pids = append(pids, pid)
	}
	for _, pid := range pids {
		harness.FailOn(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	c.Await("the end of everything", func() bool { return len(c.Births.Alive()) == 0 })
	lose(c, artifact)

	c.Restore(file, "-rebuild")
	c.Await("the recovery's end", func() bool { _, ok := c.Recovery(); return !ok })
	c.Await("the wanted instances", func() bool { return len(c.Serving()) == 2 })
	customers := c.Customers(0.2)
	for _, line := range customers.Stop().Failures(10) {
		t.Errorf("failed: %s", line)
	}
	c.Await("the kept artifact to be handed over", func() bool {
		files, err := filepath.Glob(filepath.Join(c.Dir, "d", "artifacts", "*", "*"))
		return err == nil && len(files) == 0
	})
	if m := c.Saved(filepath.Join(c.Dir, "two.instar"), "-artifacts"); len(m.Artifacts) != 1 {
		t.Errorf("the next snapshot has artifacts %+v, and lacks %+v", m.Artifacts, m.Missing)
	}
}

// Drivers, instances and traffic continue after the loss of the data directory. The new proxy takes over from the old
// one, and instances of which only the process is known are replaced.
func TestRestoreUnderWhatRuns(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	artifact := artifact(c)
	c.Deploy("version=1", "artifact="+artifact)
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file, "-artifacts")
	c.Must("service", "scale", "shop", "3") // the snapshot does not have this change
	c.Await("a third instance", func() bool { return len(c.Serving()) == 3 })
	before, drivers := c.Births.Alive(), c.Drivers()
	customers := c.Customers(0.2)
	harness.FailOn(t, c.Node.Kill())
	lose(c, artifact)

	c.Restore(file)
	c.Await("every target to report its instances", func() bool {
		view, ok := c.Recovery()
		return ok && len(view.Silent) == 0 && view.Classes[core.ClassDrifted] == 3
	})
	c.Await("the end of the old drivers", func() bool {
		for _, pid := range drivers {
			if !gone(pid) {
				return false
			}
		}
		return true
	})
	if now := c.Births.Alive(); len(now) != len(before) {
		t.Errorf("before the approval %d instances run, before the loss it were %d", len(now), len(before))
	}
	c.Must("recovery", "approve", "-yes")
	c.Await("the recovery's end", func() bool { _, ok := c.Recovery(); return !ok })
	c.Await("the end of the findings", func() bool {
		for _, pid := range before {
			if !gone(pid) {
				return false
			}
		}
		return true
	})
	c.Await("the wanted instances", func() bool { return len(c.Serving()) == 2 && len(c.Births.Alive()) == 2 })
	result := customers.Stop()
	for _, line := range result.Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	if log := c.Node.Log(2000); strings.Contains(log, "address already in use") {
		t.Errorf("the listener was not handed over:\n%s", log)
	}
}
