package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// A copy starts with the rows of its original, in a database and in a shared volume. Its migration changes only the
// copy, and nothing of it is left after its removal.
func TestCopyWithData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, ledger := newSharingCluster(t)
	web := func(prefix, row string) string {
		return sharingLedger(ledger, prefix+"web", "shared = true", fmt.Sprintf(`env = { DB = service.%sdb.address }
  depends_on = ["%[1]sdb"]
  task "migrate" {
    when    = "before_start"
    command = ["sh", "-c", "curl -fsS -d %[2]s $DB && echo %[2]s >> uploads/rows"]
  }`, prefix, row))
	}
	others := `environment "market" { services = ["web", "worker"] }` + "\n" +
		sharingLedger(ledger, "worker", `from = "web"`, "") + sharingLedger(ledger, "db", "snapshot = true", "")
	c.mustContain(c.must("apply", "-yes", declare(t, web("", "first")+others)), "is another directory than")
	volumes := filepath.Join(c.node.DataDir(), "volumes")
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
	c.must("volume", "snapshot", "web")
	c.refuses("instar volume snapshot db", copyWith("-with-data")...)
	c.must("volume", "snapshot", "db")
	c.mustContain(c.must(copyWith("-with-data", "-plan")...), "data of try-db", "snapshot db/", " ago")
	t.Log(c.must(copyWith("-with-data")...))
	hasRows("try-", "first first") // the first rollout of the copy runs the task again
	c.mustContain(c.must("volume", "show", "try-web/uploads"), "shared with try-worker")
	c.must("apply", "-yes", declare(t, web("try-", "second")))
	c.must(copyWith("-with-data", "-ttl", "1h")...)
	hasRows("try-", "first first second")
	c.refuses("shares no volume with a service outside", "plan",
		declare(t, sharingLedger(ledger, "try-worker", `from = "web"`, `start_without = ["*"]`)))
	hasRows("", "first")

	c.must("apply", "-yes", declare(t, web("", "third")+others))
	c.must(copyWith("-update")...)
	hasRows("try-", "first first second third")
	c.mustContain(c.must(copyWith("-update", "-with-data")...), "its current data, which is deleted")
	hasRows("try-", "first")
	others = strings.Replace(others, "snapshot = true", "snapshot = true\nkeep_snapshots = 5", 1) // db rolls out, too
	c.must("apply", "-yes", declare(t, web("", "third")+others))
	c.must("volume", "snapshot", "web")
	c.must("apply", "-yes", declare(t, web("", "fourth")+others))
	c.must(copyWith("-update", "-with-data")...)
	hasRows("try-", "first third fourth")

	c.must("volume", "snapshot", "try-web")
	c.must("environment", "remove", "try", "-services", "-yes", "-wait")
	c.await("the data of the copy is deleted", func() bool {
		data, _ := filepath.Glob(filepath.Join(volumes, "try-*/*/*")) // the patterns are valid
		snapshots, _ := filepath.Glob(filepath.Join(volumes, ".snapshots/try-*/*"))
		return len(data)+len(snapshots) == 0 && !strings.Contains(c.must("volume", "snapshot", "list"), "try-")
	})
	hasRows("", "first third fourth")
}

// The snapshot is still on the former node of a volume. The copy fetches it from there.
func TestCopyWithDataAfterAMove(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	_, end := m.write(0)
	end()
	m.must(t, "volume", "snapshot", "db")
	m.must(t, "volume", "move", "db", "-to", m.Names[(m.home()+1)%3], "-yes")
	m.must(t, "apply", "-yes", filepath.Join(m.dir, "hello.hcl"),
		declare(t, `environment "market" { services = ["hello"] }`))
	m.must(t, "environment", "copy", "market", "-as", "try", "-with", "db", "-with-data")
	data, err := os.ReadFile(filepath.Join(m.Nodes[m.home()].DataDir(), "volumes/try-db/data/1/ledger"))
	if want := m.lines(); string(data) != want {
		t.Errorf("the copy has %d bytes, want %d: %v", len(data), len(want), err)
	}
}
