package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A machine shuts down, and takes its time. Services that do not need it are deployed, checked and rolled back as
// usual. One that calls a database on that machine waits for it.
func TestShutdownLeavesOtherServicesAlone(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	web := func(version, more string) string {
		file := filepath.Join(tr.Dir, "web.hcl")
		harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "web" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = %q, DB = %s }
  health "tcp" { healthy_for = "100ms" }
  route "near" {
    target = "edge1"
    listen = %q
  }
  route "far" {
    target = "edge3"
    listen = %q
  }
  %s
  rollout {
    bake = "0s"
    smoke {
      route = "near"
      path  = "/"
    }
    smoke {
      route = "far"
      path  = "/"
    }
  }
}`, harness.Built.Hello, version, more, tr.Addresses[0], tr.Addresses[2], harness.OnNode("n2")), 0o600))
		return file
	}
	db := func(name, word, node string) string {
		return harness.Diary{Name: name, Volume: "data", Word: word, More: harness.OnNode(node)}.Write(t, tr.Dir)
	}
	tr.Must(t, 0, "apply", "-yes", db("db", "one", "n1"), db("far", "one", "n3"), web("one", `""`))
	harness.ShutDown(t, tr.Nodes[2])

	tr.Must(t, 0, "apply", "-yes", db("db", "two", "n1"))
	tr.Must(t, 0, "apply", "-yes", web("two", `""`))
	tr.Must(t, 0, "rollback", "web")
	tr.Must(t, 0, "rollback", "db")
	if out := tr.Must(t, 0, "events"); strings.Contains(out, "suspended") {
		t.Errorf("a rollout has waited for n3:\n%s", out)
	}

	tr.Must(t, 0, "apply", "-yes", "-detach", web("three", "service.far.url"))
	tr.Await(t, "the caller of far to be suspended", func() bool {
		return strings.Contains(tr.Must(t, 0, "events"), "is suspended: node n3 shuts down")
	})
	stopped(t, tr.Nodes[2])
	again(tr.Ctx, t, tr.Nodes[2])
	tr.Await(t, "its rollout to succeed", func() bool {
		view, err := tr.Nodes[0].API.Service(tr.Ctx, "web", 0)
		return err == nil && view.Service.Active == 3 && view.Rollout.Rollout.Phase.Good()
	})
}
