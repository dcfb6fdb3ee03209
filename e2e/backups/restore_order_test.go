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
	"github.com/instarhq/instar/e2e/soak"
)

// The machine is lost. After the restore, a service waits for the database that it depends on, and the snapshots of
// volumes that the file did not have are shown as lost.
func TestRestoreKeepsOrderAndNamesLostSnapshots(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	app := filepath.Join(c.Dir, "app.hcl")
	harness.FailOn(t, os.WriteFile(app, []byte(`service "app" {
  depends_on = ["db"]
  compute "process" { command = ["/bin/sleep", "3600"] }
  rollout { bake = "0s" }
}`), 0o600))
	c.Must("apply", "-yes", app)
	c.Must("volume", "snapshot", "db")
	c.Must("volume", "snapshot", "db")
	file := filepath.Join(c.Dir, "all.instar")
	c.Saved(file, "-artifacts", "-volumes")
	harness.FailOn(t, c.Node.Teardown(t.Context()))
	lose(c, "")

	c.Restore(file, "-rebuild")
	var snapshots []core.VolumeSnapshot
	c.Await("the older snapshot to be lost", func() bool {
		page, err := c.Node.API.VolumeSnapshots(c.Context(), client.List{})
		snapshots = page.Items
		return err == nil && len(snapshots) == 2 && snapshots[0].State == core.VolumeLost
	})
	lost, saved := snapshots[0], snapshots[1]
	if out := c.Must("volume", "snapshot", "list"); saved.State != core.VolumeSaved || !strings.Contains(out, " lost ") {
		t.Errorf("the list of snapshots:\n%s", out)
	}
	c.FailsSaying([]string{"volume", "restore", "-yes", "db", lost.Name}, fmt.Sprintf("snapshot %s is lost", lost.ID()))

	running := func() int {
		page, err := c.Node.API.Instances(c.Context(), client.List{Service: "app"})
		harness.FailOn(t, err)
		n := 0
		for i := range page.Items {
			if v := &page.Items[i]; v.Instance.Desired == core.DesiredRun && (v.Status == nil || !v.Status.Phase.Over()) {
				n++
			}
		}
		return n
	}
	c.Await("the database to fail without its data", func() bool {
		view, err := c.Node.API.Service(c.Context(), "db", 0)
		return err == nil && view.Service.Backoff != nil && view.Service.Backoff.Failures > 2
	})
	if out := c.Must("status"); running() > 0 || !strings.Contains(out, "service db, which has no healthy instance") {
		t.Errorf("app does not wait for db:\n%s", out)
	}
	c.Must("volume", "restore", "-yes", "db", saved.Name)
	c.Await("app to start", func() bool { return running() == 1 })
	c.Await("the recovery's end", func() bool { _, ok := c.Recovery(); return !ok })
	c.Must("volume", "snapshot", "remove", "-yes", "db", lost.Name)
	c.Await("the lost snapshot to go", func() bool {
		return !strings.Contains(c.Must("volume", "snapshot", "list"), " lost ")
	})
}

// Until a recovery is approved, no command asks for another instance. Those that an operator needs meanwhile work.
func TestCommandsDuringARecovery(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	c.Must("snapshot", "restore", "-yes", file)
	page, err := c.Node.API.Instances(c.Context(), client.List{})
	harness.FailOn(t, err)
	for _, command := range []string{
		"instance replace " + page.Items[0].Instance.ID, "service restart db", "service scale db 0", "volume snapshot db",
	} {
		c.FailsSaying(strings.Fields(command), "refused until the recovery is approved")
	}
	for _, command := range []string{
		"checkpoint create restored", "token create ci -role viewer", "vulnerabilities deadlines -critical 7d",
		"recovery approve -yes",
	} {
		c.Must(strings.Fields(command)...)
	}
	c.Must("instance", "replace", page.Items[0].Instance.ID)
}
