package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestRestoreUnderAnotherName restores a single node under another name. A service that must run once waits for the old
// node, and `instar status` has the command that ends the wait.
func TestRestoreUnderAnotherName(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	config := filepath.Join(t.TempDir(), "instard.hcl")
	rename := func(name string) {
		t.Helper()
		text := fmt.Sprintf("node { name = %q }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n", name)
		harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	}
	rename("before")
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	r := c.ApplyRedis("")
	r.More(c)
	close(r.Stop)
	r.Group.Wait()
	file := filepath.Join(c.Dir, "one.instar")
	c.Saved(file)
	c.LoseMachine()
	rename("after")
	c.Restore(file)
	c.Must("recovery", "approve", "-missing", "-yes")

	says := func(parts ...string) {
		t.Helper()
		out := ""
		defer func() {
			if t.Failed() {
				t.Log(out)
			}
		}()
		c.Await("status says "+parts[len(parts)-1], func() bool {
			out = c.Must("status")
			for _, part := range parts {
				if !strings.Contains(out, part) {
					return false
				}
			}
			return true
		})
	}
	says("service shop waits for node before, which is not in the cluster", "instar cluster remove before")
	c.Must("cluster", "remove", "before")
	says("service shop waits for volume shop/data, which was on node before", "instar volume remove shop/data")
	c.Must("volume", "remove", "shop/data", "-yes")
	c.Await("the service runs", func() bool { return len(c.Serving()) == 1 })
}
