package environments

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// A task calls another service of its environment, which is deployed twice meanwhile. The revision that it calls runs
// until the task has ended.
func TestTaskOutlastsRolloutsOfItsEnvironment(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	busybox := need.Program(t, "busybox")
	c := harness.NewCluster(t)
	answers, end := harness.NewFileRegister(t, filepath.Join(c.Dir, "answers")).URL, filepath.Join(c.Dir, "end")
	script := fmt.Sprintf(`until test -e %s; do { %s wget -qO- $W || echo failed; } >>%s; sleep 0.1; done`,
		end, busybox, answers)
	deploy := func(version string) {
		file := filepath.Join(c.Dir, "both.hcl")
		harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `environment "both" { services = ["job", "w"] }
service "w" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = %q }
  health "tcp" { healthy_for = "100ms" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
service "job" {
  compute "process" { command = ["/bin/sleep", "3600"] }
  env = { W = service.w.url }
  task "call" { command = ["/bin/sh", "-c", %q] }
  rollout { bake = "0s" }
}`, harness.Built.Hello, version, script), 0o600))
		c.Must("apply", "-yes", file)
	}
	read := func() string {
		text, err := os.ReadFile(answers)
		harness.FailOn(t, err)
		return string(text)
	}
	moreCalls := func() {
		before := strings.Count(read(), "\n")
		c.Await("more calls", func() bool { return strings.Count(read(), "\n") > before+30 })
	}
	deploy("first")
	c.Must("task", "run", "-detach", "job", "call")
	for _, version := range []string{"second", "third"} {
		moreCalls()
		deploy(version)
	}
	moreCalls()
	for line := range strings.Lines(read()) {
		if !strings.HasPrefix(line, "first") {
			t.Fatalf("a call got: %s", line)
		}
	}
	harness.FailOn(t, os.WriteFile(end, nil, 0o600))
	c.Await("the old revisions to end", func() bool {
		page, err := c.Node.API.Instances(c.Context(), client.List{Service: "w"})
		return err == nil && len(page.Items) == 1 && page.Items[0].Instance.Revision == 3
	})
}
