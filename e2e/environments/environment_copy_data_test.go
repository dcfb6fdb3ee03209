package environments

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A copy starts with the rows of its original, in a database and in a shared volume. Its migration changes only the
// copy, and nothing of it is left after its removal.
func TestCopyWithData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, ledger := harness.NewSharingCluster(t)
	web := func(prefix, row string) string {
		return harness.SharingLedger(ledger, prefix+"web", "shared = true", fmt.Sprintf(`env = { DB = service.%sdb.address }
  depends_on = ["%[1]sdb"]
  task "migrate" {
    when    = "before_start"
    command = ["sh", "-c", "curl -fsS -d %[2]s $DB && echo %[2]s >> uploads/rows"]
  }`, prefix, row))
	}
	others := `environment "market" { services = ["web", "worker"] }` + "\n" +
		harness.SharingLedger(ledger, "worker", `from = "web"`, "") + harness.SharingLedger(ledger, "db", "snapshot = true",
		"")
	c.MustContain(c.Must("apply", "-yes", harness.Declare(t, web("", "first")+others)), "is another directory than")
	volumes := filepath.Join(c.Node.DataDir(), "volumes")
	hasRows := func(prefix, want string) {
		t.Helper()
		for _, file := range []string{"db/uploads/1/db", "web/uploads/1/rows"} {
			data, err := os.ReadFile(filepath.Join(volumes, prefix+file))
			if got := strings.Join(strings.Fields(string(data)), " "); got != want {
				t.Errorf("%s%s has %q, want %q: %v", prefix, file, got, want, err)
			}
		}
	}
	copyWith := func(flags ...string) []string {
		return append([]string{"environment", "copy", "market", "-as", "try", "-with", "db"}, flags...)
	}
	c.Must("volume", "snapshot", "web")
	c.Refuses("instar volume snapshot db", copyWith("-with-data")...)
	c.Must("volume", "snapshot", "db")
	c.MustContain(c.Must(copyWith("-with-data", "-plan")...), "data of try-db", "snapshot db/", " ago")
	t.Log(c.Must(copyWith("-with-data")...))
	hasRows("try-", "first first") // the first rollout of the copy runs the task again
	c.MustContain(c.Must("volume", "show", "try-web/uploads"), "shared with try-worker")
	c.Must("apply", "-yes", harness.Declare(t, web("try-", "second")))
	c.Must(copyWith("-with-data", "-ttl", "1h")...)
	hasRows("try-", "first first second")
	c.Refuses("shares no volume with a service outside", "plan",
		harness.Declare(t, harness.SharingLedger(ledger, "try-worker", `from = "web"`, `start_without = ["*"]`)))
	hasRows("", "first")

	c.Must("apply", "-yes", harness.Declare(t, web("", "third")+others))
	c.Must(copyWith("-update")...)
	hasRows("try-", "first first second third")
	c.MustContain(c.Must(copyWith("-update", "-with-data")...), "its current data, which is deleted")
	hasRows("try-", "first")
	others = strings.Replace(others, "snapshot = true", "snapshot = true\nkeep_snapshots = 5", 1) // db rolls out, too
	c.Must("apply", "-yes", harness.Declare(t, web("", "third")+others))
	c.Must("volume", "snapshot", "web")
	c.Must("apply", "-yes", harness.Declare(t, web("", "fourth")+others))
	c.Must(copyWith("-update", "-with-data")...)
	hasRows("try-", "first third fourth")

	c.Must("volume", "snapshot", "try-web")
	c.Must("environment", "remove", "try", "-services", "-yes", "-wait")
	c.Await("the data of the copy is deleted", func() bool {
		data, _ := filepath.Glob(filepath.Join(volumes, "try-*/*/*")) // the patterns are valid
		snapshots, _ := filepath.Glob(filepath.Join(volumes, ".snapshots/try-*/*"))
		return len(data)+len(snapshots) == 0 && !strings.Contains(c.Must("volume", "snapshot", "list"), "try-")
	})
	hasRows("", "first third fourth")
}

// The snapshot is still on the former node of a volume. The copy fetches it from there.
func TestCopyWithDataAfterAMove(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	_, end := m.Write(0)
	end()
	m.Must(t, "volume", "snapshot", "db")
	m.Must(t, "volume", "move", "db", "-to", m.Names[(m.Home()+1)%3], "-yes")
	m.Must(t, "apply", "-yes", filepath.Join(m.Dir, "hello.hcl"),
		harness.Declare(t, `environment "market" { services = ["hello"] }`))
	m.Must(t, "environment", "copy", "market", "-as", "try", "-with", "db", "-with-data")
	data, err := os.ReadFile(filepath.Join(m.Nodes[m.Home()].DataDir(), "volumes/try-db/data/1/ledger"))
	if want := m.Lines(); string(data) != want {
		t.Errorf("the copy has %d bytes, want %d: %v", len(data), len(want), err)
	}
}
