package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// healthyOn returns the nodes of a service's healthy instances.
func healthyOn(tr *harness.Trio, service string) string {
	page, _ := tr.Nodes[0].API.Instances(tr.Ctx, client.List{Service: service}) // an error is no match
	var nodes []string
	for i := range page.Items {
		if v := &page.Items[i]; v.Instance.Desired == core.DesiredRun && v.Status != nil && v.Status.Healthy {
			nodes = append(nodes, v.Instance.Node)
		}
	}
	return strings.Join(nodes, " ")
}

func applyText(t *testing.T, tr *harness.Trio, format string, args ...any) {
	t.Helper()
	file := filepath.Join(tr.Dir, "declared.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600))
	tr.Must(t, 0, "apply", "-yes", file)
}

// The emptiest node lacks a program. Replacements, tasks and rollbacks find the node that has it.
func TestAnotherNodeIsTriedAfterAFailure(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	programs, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(programs)) })
	program := filepath.Join(programs, "program")
	harness.FailOn(t, os.WriteFile(program, []byte("#!/bin/sh\nexec sleep $1\n"), 0o755))
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) {
		wrap := o.Wrap
		o.Wrap = func(i int, command []string) []string {
			if i == 3 {
				command = append([]string{"unshare", "-m", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, programs},
					command...)
			}
			return wrap(i, command)
		}
	})
	const service = `service %q {
  count = %d
  compute "process" { command = [%q, "3600"] }
  task "once" {
    command = [%[3]q, "0"]
    retries = 1
  }
  rollout { bake = "0s" }
  %s
}`
	applyText(t, tr, service, "app", 1, program, "")
	applyText(t, tr, service, "ballast", 3, "/bin/sleep", harness.OnNode("n2"))
	if on := healthyOn(tr, "app"); on != "n1" {
		t.Fatalf("app runs on %q", on)
	}
	tr.Must(t, 0, "node", "drain", "n1", "-wait")
	if on := healthyOn(tr, "app"); on != "n2" {
		t.Errorf("after the drain, app runs on %q", on)
	}
	tr.Must(t, 0, "task", "run", "app", "once")
	applyText(t, tr, service, "app", 1, "/bin/sleep", harness.OnNode("n2"))
	tr.Must(t, 0, "rollback", "app")
}

// A node loses the label that an instance needs. The instance goes on running, and is named until it has moved.
func TestInstanceThatViolatesAConstraint(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	var dir string
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) { dir = o.Dir })
	label := func(i int, disk string) {
		file := filepath.Join(dir, tr.Names[i]+".hcl")
		text, err := os.ReadFile(file)
		harness.FailOn(t, err)
		_, rest, _ := strings.Cut(string(text), "  name =")
		harness.FailOn(t,
			os.WriteFile(file, fmt.Appendf(nil, "node {\n  labels = { disk = %q }\n  name =%s", disk, rest), 0o600))
		harness.FailOn(t, tr.Nodes[i].Restart(tr.Ctx))
		tr.Await(t, "the label", func() bool {
			page, err := tr.Nodes[0].API.Nodes(tr.Ctx, client.List{})
			return err == nil && page.Items[i].Labels["disk"] == disk
		})
	}
	says := func(text string, args ...string) {
		t.Helper()
		tr.Await(t, "instar "+args[0]+" to say: "+text, func() bool {
			return strings.Contains(strings.Join(strings.Fields(tr.Must(t, 0, args...)), " "), text)
		})
	}
	label(1, "ssd")
	applyText(t, tr, `service "app" {
  compute "process" { command = ["/bin/sleep", "3600"] }
  constraint {
    attribute = "disk"
    value     = "ssd"
  }
  rollout { bake = "0s" }
}`)
	label(1, "hdd")
	says("violates a constraint: node n2 lacks disk=ssd", "status")
	says("(node n2 lacks disk=ssd), but it is not healthy, or no other node can run it", "service", "rebalance", "-plan")
	label(2, "ssd")
	says("violates a constraint: node n2 lacks disk=ssd", "service", "rebalance", "-plan")
	tr.Must(t, 0, "service", "rebalance", "-yes", "-wait")
	if on, out := healthyOn(tr, "app"), tr.Must(t, 0, "status"); on != "n3" || strings.Contains(out, "violates") {
		t.Errorf("app runs on %q:\n%s", on, out)
	}
}
