package drivers

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func versionScript(version int) string {
	return fmt.Sprintf("#!/bin/sh\necho version %d\nexec sleep 3600\n", version)
}

// The client warns of private files, an upload over the limit blocks no other, and an export selects its own files.
func TestUploadsAreWhatTheySeem(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l := newLaptop(t, func(o *node.ClusterOptions) {
		o.Voters = 1
		o.NodeConfig = func(int) string { return "compute \"process\" \"local\" {}\napi { max_upload_bytes = 12000000 }\n" }
	})
	l.write("app/.env", "PW=\"hunter2\"\n")
	l.write("app/.git/HEAD", "")
	l.write("app/data", string(randomBytes(5<<20)))
	l.declare("./app", runsScript)
	l.intercept(func(r *http.Request) bool { return r.Method != http.MethodPut })
	if strings.Contains(l.run(1, "plan -var-file app/.env job.hcl", "includes .env, .git", "Unused value"), "hunter2") {
		t.Error("a warning shows the password")
	}

	l.env = nil
	l.write("app/.instarignore", ".env\n.git\n")
	l.write("huge/run", string(randomBytes(20<<20)))
	l.write("huge.hcl", "service \"huge\" {\nartifact { source = \"./huge\" }\n"+runsScript+"\n}")
	l.run(1, "plan huge.hcl", "limit")
	for version := 1; version <= 2; version++ {
		l.write("app/run", versionScript(version))
		l.run(0, "apply -yes job.hcl")
	}

	l.write("current.hcl", l.run(0, "export job"))
	l.run(0, "plan current.hcl")
	l.write("first.hcl", l.run(0, "export job -revision 1"))
	l.run(0, "apply -yes first.hcl")
	l.awaitOutput("logs job", "version 1")
	l.run(2, "plan current.hcl")
}

// A restore of an earlier state does not delete the only copy of a later deploy (I15).
func TestRestoreKeepsLaterArtifacts(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	program := filepath.Join(c.Dir, "run")
	deploy := func(versions ...int) {
		for _, version := range versions {
			harness.FailOn(t, os.WriteFile(program, []byte(versionScript(version)), 0o755))
			c.ApplyDeclarations(fmt.Sprintf(`service "job" {
  artifact { source = %q }
  %s
  rollout {
    strategy = "rolling"
    bake     = "3s"
  }
}`, program, runsScript))
		}
	}
	restore := func(file string) {
		c.Must("snapshot", "restore", file, "-yes")
		c.ApproveWhenReported()
		c.Await("the recovery ends", func() bool { _, ok := c.Recovery(); return !ok })
	}
	earlier, later := filepath.Join(c.Dir, "earlier.instar"), filepath.Join(c.Dir, "later.instar")
	deploy(1)
	c.Saved(earlier)
	deploy(2, 3)
	c.Saved(later)

	restore(earlier)
	deploy(4, 5, 6)
	harness.FailOn(t, waittest.Poll(t.Context(), 3*harness.Patience, "the node to prune", waittest.Check(func() bool {
		return strings.Contains(c.Node.Log(1000), "pruned artifacts")
	})))

	restore(later)
	c.Must("rollback", "job", "-to", "2")
	c.Await("the second version", func() bool { return strings.Contains(c.Must("logs", "job"), "version 2") })
}
