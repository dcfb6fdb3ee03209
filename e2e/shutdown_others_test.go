package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

func onNode(name string) string {
	return fmt.Sprintf("constraint {\n attribute = \"node.name\"\n value = %q\n}\n", name)
}

// A machine shuts down, and takes its time. Services that do not need it are deployed, checked and rolled back as
// usual. One that calls a database on that machine waits for it.
func TestShutdownLeavesOtherServicesAlone(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := emptyTrio(t, built.bin)
	web := func(version, more string) string {
		file := filepath.Join(tr.dir, "web.hcl")
		failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "web" {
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
}`, built.hello, version, more, tr.addresses[0], tr.addresses[2], onNode("n2")), 0o600))
		return file
	}
	db := func(name, word, node string) string {
		return diary{name: name, volume: "data", word: word, more: onNode(node)}.write(t, tr.dir)
	}
	tr.must(t, 0, "apply", "-yes", db("db", "one", "n1"), db("far", "one", "n3"), web("one", `""`))
	shutDown(t, tr.Nodes[2])

	tr.must(t, 0, "apply", "-yes", db("db", "two", "n1"))
	tr.must(t, 0, "apply", "-yes", web("two", `""`))
	tr.must(t, 0, "rollback", "web")
	tr.must(t, 0, "rollback", "db")
	if out := tr.must(t, 0, "events"); strings.Contains(out, "suspended") {
		t.Errorf("a rollout has waited for n3:\n%s", out)
	}

	tr.must(t, 0, "apply", "-yes", "-detach", web("three", "service.far.url"))
	tr.await(t, "the caller of far to be suspended", func() bool {
		return strings.Contains(tr.must(t, 0, "events"), "is suspended: node n3 shuts down")
	})
	stopped(t, tr.Nodes[2])
	again(tr.ctx, t, tr.Nodes[2])
	tr.await(t, "its rollout to succeed", func() bool {
		view, err := tr.Nodes[0].API.Service(tr.ctx, "web", 0)
		return err == nil && view.Service.Active == 3 && view.Rollout.Rollout.Phase.Good()
	})
}
