package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestSingleOnNodeCutOff: a disconnected node keeps the only instance of a service, which still serves its clients. The
// instance is not replaced until the node answers or is removed, so two processes never run at the same time.
func TestSingleOnNodeCutOff(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "1s"` })
	never := neverTwo(t, tr)
	applySingle(t, tr, "")
	id, home := single(t, tr, 0)
	at := slices.Index(tr.Names, home)
	other := (at + 1) % 3

	clients := harness.StartCustomers(tr.Dial, tr.Addresses[at:at+1])
	harness.FailOn(t, tr.Hosts.Isolate(tr.Ctx, at+1))
	saysWhy(t, tr, other, home)
	tr.Must(t, other, "service", "restart", "hello") // this must wait, too
	saysWhy(t, tr, other, home)
	if alive := tr.Births.Alive(); len(alive) != 1 || alive[id] == 0 {
		t.Errorf("%s is cut off with %s, and there run %v", home, id, alive)
	}
	harness.FailOn(t, tr.Hosts.Heal(tr.Ctx))
	tr.Await(t, "the restart continues", func() bool {
		view, err := tr.Nodes[other].API.Service(tr.Ctx, "hello", 0)
		return err == nil && view.Rollout != nil && view.Rollout.Rollout.Phase == core.RolloutSucceeded &&
			tr.Births.Alive()[id] == 0
	})
	clients.Leave(t)

	id, home = single(t, tr, other)
	at = slices.Index(tr.Names, home)
	other = (at + 1) % 3
	harness.FailOn(t, tr.Hosts.Vanish(tr.Ctx, at+1))
	saysWhy(t, tr, other, home)
	if made := tr.Births.Counts(); len(made) != 2 {
		t.Errorf("%s was replaced before its node was removed: %v", id, made)
	}
	tr.Must(t, other, "cluster", "remove", home)
	if _, now := single(t, tr, other); now == home {
		t.Errorf("the next instance is on %s, which was removed", now)
	}
	if !tr.Served(other) {
		t.Errorf("%s does not serve", tr.Names[other])
	}
	tr.OnceEach(t)
	never()
}

// TestVolumeOnLostNode: the only instance of a service runs on the node of its volume. If that node is permanently
// lost, the service starts elsewhere only after both the node and the volume were removed.
func TestVolumeOnLostNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "1s"` })
	applySingle(t, tr, "  volume \"data\" { path = \"data\" }\n")
	_, home := single(t, tr, 0)
	at := slices.Index(tr.Names, home)
	other := (at + 1) % 3
	harness.FailOn(t, tr.Hosts.Vanish(tr.Ctx, at+1))
	saysWhy(t, tr, other, home)
	tr.Must(t, other, "cluster", "remove", home, "-wait")
	tr.Await(t, "status says that the volume is lost", func() bool {
		out, err := tr.Nodes[other].CLI(tr.Ctx, "status")
		return err == nil && strings.Contains(out, "hello/data") && strings.Contains(out, home)
	})
	if made := tr.Births.Counts(); len(made) != 1 {
		t.Errorf("an instance began without the data: %v", made)
	}
	tr.Must(t, other, "volume", "remove", "hello/data", "-yes")
	if _, now := single(t, tr, other); now == home {
		t.Errorf("the next instance is on %s, which was removed", now)
	}
}

// applySingle declares the service with instances = "single". more is added to the declaration.
func applySingle(t *testing.T, tr *harness.Trio, more string) {
	t.Helper()
	var routes strings.Builder
	for i, address := range tr.Addresses {
		fmt.Fprintf(&routes, "  route \"web%d\" {\n    target = \"edge%d\"\n    listen = %q\n  }\n", i+1, i+1, address)
	}
	text := fmt.Sprintf(`service "hello" {
  instances = "single"
  artifact { source = %q }
  compute "process" { command = ["./announce", %q, "./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = "hello" }
  health "http" { timeout = "5s" }
%s%s  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, harness.Built.Hello, tr.Births.URL, more, routes.String())
	file := filepath.Join(tr.Dir, "single.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	tr.Must(t, 0, "apply", "-yes", file)
}

// single waits until one instance serves and no others run, and returns it with its node.
func single(t *testing.T, tr *harness.Trio, at int) (id, home string) {
	t.Helper()
	for only, node := range tr.Settled(t, at, 1) {
		id, home = only, node
	}
	return id, home
}

// saysWhy waits until `instar status` says that the instance may still run on a node, and how to solve this.
func saysWhy(t *testing.T, tr *harness.Trio, at int, home string) {
	t.Helper()
	out := ""
	defer func() {
		if t.Failed() {
			t.Logf("the last status:\n%s", out)
		}
	}()
	tr.Await(t, "status says that "+home+" is waited for", func() bool {
		out, _ = tr.Nodes[at].CLI(tr.Ctx, "status")
		return strings.Contains(out, "service hello waits for node "+home) &&
			strings.Contains(out, "instar cluster remove "+home)
	})
}

// neverTwo watches the running processes until end is called, and fails the test if there are two at the same time.
func neverTwo(t *testing.T, tr *harness.Trio) (end func()) {
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			if alive := tr.Births.Alive(); len(alive) > 1 {
				t.Errorf("at the same time run %v", alive)
				return
			}
			select {
			case <-stop:
				return
			case <-tick.C:
			}
		}
	}()
	return func() { close(stop); <-ended }
}
