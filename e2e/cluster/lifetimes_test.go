package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// A pipeline only reads, and only through one node. The other nodes warn of its token, also after a reboot.
func TestTokenInUseWarnsBeforeItExpires(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	bin := filepath.Join(t.TempDir(), "bin")
	harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))
	tr := newDatedTrio(t, bin, 0)

	tr.Must(t, 0, "token", "create", "spare", "-role", "viewer", "-expires", "720h")
	text := tr.Must(t, 0, "token", "create", "ci", "-role", "viewer", "-expires", "720h", "-q")
	api, err := client.Open(client.Options{
		Address: "unix://" + filepath.Join(tr.Nodes[2].DataDir(), "instar.sock"), Token: strings.TrimSpace(text),
	})
	harness.FailOn(t, err)
	_, err = api.Whoami(tr.Ctx)
	harness.FailOn(t, err)

	tr.reboot(t, 29*24*time.Hour, 3)
	tr.Await(t, "a warning of only the token in use", func() bool {
		out, err := tr.Nodes[0].CLI(tr.Ctx, "status", "-check")
		return err != nil && strings.Contains(out, "instar token revoke ci") && !strings.Contains(out, "spare")
	})

	tr.Must(t, 0, "token", "revoke", "ci")
	if out := tr.Must(t, 0, "status"); strings.Contains(out, "token:ci") {
		t.Errorf("the problem has not ended:\n%s", out)
	}
}

const numberedRelease = `config "number" { data = "release %d\n" }
service "web" {
  count = 1
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  mount "config" {
    config = "number"
    path   = "number"
  }
  task "show" { command = ["cat", "number"] }
  task "fail" { command = ["false"] }
  rollout { bake = "0s" }
}`

func TestServiceWithManyReleases(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	for n := 1; n <= 110; n++ {
		c.ApplyDeclarations(fmt.Sprintf(numberedRelease, n, harness.Built.Hello))
		if n == 5 {
			c.Must("checkpoint", "create", "early")
		}
	}
	c.Await("revision 10 is deleted", func() bool {
		code, _ := c.Instar("export", "web", "-revision", "10")
		return code != 0
	})
	c.MustContain(c.MustFail("rollback", "web", "-to", "5"), "instar checkpoint restore")

	c.Must("rollback", "web", "-to", "11")
	c.Must("task", "run", "web", "show")
	c.AwaitOutput("release 11", "task", "logs", "web", "show")
	c.Must("checkpoint", "restore", "early", "-yes")
	c.Must("task", "run", "web", "show")
	c.AwaitOutput("release 5", "task", "logs", "web", "show")
	c.Must("audit", "verify")

	c.MustFail("task", "run", "web", "fail")
	log, err := os.ReadFile(c.Node.LogPath())
	harness.FailOn(t, err)
	if n := strings.Count(string(log), "instance ended"); n != 1 {
		t.Errorf("one of three runs has failed, and the log has %d warnings", n)
	}
}
