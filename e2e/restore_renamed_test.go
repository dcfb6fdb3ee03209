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

// TestRestoreUnderAnotherName restores a single node under another name. A service that must run once waits for the old
// node, and `instar status` has the command that ends the wait.
func TestRestoreUnderAnotherName(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	config := filepath.Join(t.TempDir(), "instard.hcl")
	rename := func(name string) {
		t.Helper()
		text := fmt.Sprintf("node { name = %q }\ncompute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n", name)
		failOn(t, os.WriteFile(config, []byte(text), 0o600))
	}
	rename("before")
	c := startCluster(t, node.Options{Config: config}, func(string) {})
	r := c.applyRedis("")
	r.more(c)
	close(r.stop)
	r.group.Wait()
	file := filepath.Join(c.dir, "one.instar")
	c.saved(file)
	c.loseMachine()
	rename("after")
	c.restore(file)
	c.must("recovery", "approve", "-missing", "-yes")

	says := func(parts ...string) {
		t.Helper()
		out := ""
		defer func() {
			if t.Failed() {
				t.Log(out)
			}
		}()
		c.await("status says "+parts[len(parts)-1], func() bool {
			out = c.must("status")
			for _, part := range parts {
				if !strings.Contains(out, part) {
					return false
				}
			}
			return true
		})
	}
	says("service shop waits for node before, which is not in the cluster", "instar cluster remove before")
	c.must("cluster", "remove", "before")
	says("service shop waits for volume shop/data, which was on node before", "instar volume remove shop/data")
	c.must("volume", "remove", "shop/data", "-yes")
	c.await("the service runs", func() bool { return len(c.serving()) == 1 })
}
