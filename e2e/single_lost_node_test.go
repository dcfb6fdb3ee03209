package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestSingleOnNodeCutOff: a disconnected node keeps the only instance of a service, which still serves its clients. The
// instance is not replaced until the node answers or is removed, so two processes never run at the same time.
func TestSingleOnNodeCutOff(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := emptyTrio(t, built.bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "1s"` })
	never := tr.neverTwo(t)
	tr.applySingle(t, "")
	id, home := tr.single(t, 0)
	at := slices.Index(tr.Names, home)
	other := (at + 1) % 3

	clients := startCustomers(tr.dial, tr.addresses[at:at+1])
	if err := tr.hosts.Isolate(tr.ctx, at+1); err != nil {
		t.Fatal(err)
	}
	tr.saysWhy(t, other, home)
	tr.must(t, other, "service", "restart", "hello") // this must wait, too
	tr.saysWhy(t, other, home)
	if alive := tr.births.alive(); len(alive) != 1 || alive[id] == 0 {
		t.Errorf("%s is cut off with %s, and there run %v", home, id, alive)
	}
	if err := tr.hosts.Heal(tr.ctx); err != nil {
		t.Fatal(err)
	}
	tr.await(t, "the restart continues", func() bool {
		view, err := tr.Nodes[other].API.Service(tr.ctx, "hello", 0)
		return err == nil && view.Rollout != nil && view.Rollout.Rollout.Phase == core.RolloutSucceeded &&
			tr.births.alive()[id] == 0
	})
	clients.leave(t)

	id, home = tr.single(t, other)
	at = slices.Index(tr.Names, home)
	other = (at + 1) % 3
	if err := tr.hosts.Vanish(tr.ctx, at+1); err != nil {
		t.Fatal(err)
	}
	tr.saysWhy(t, other, home)
	if made := tr.births.counts(); len(made) != 2 {
		t.Errorf("%s was replaced before its node was removed: %v", id, made)
	}
	tr.must(t, other, "cluster", "remove", home)
	if _, now := tr.single(t, other); now == home {
		t.Errorf("the next instance is on %s, which was removed", now)
	}
	if !tr.served(other) {
		t.Errorf("%s does not serve", tr.Names[other])
	}
	tr.onceEach(t)
	never()
}

// TestVolumeOnLostNode: the only instance of a service runs on the node of its volume. If that node is permanently
// lost, the service starts elsewhere only after both the node and the volume were removed.
func TestVolumeOnLostNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := emptyTrio(t, built.bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "1s"` })
	tr.applySingle(t, "  volume \"data\" { path = \"data\" }\n")
	_, home := tr.single(t, 0)
	at := slices.Index(tr.Names, home)
	other := (at + 1) % 3
	if err := tr.hosts.Vanish(tr.ctx, at+1); err != nil {
		t.Fatal(err)
	}
	tr.saysWhy(t, other, home)
	tr.must(t, other, "cluster", "remove", home, "-wait")
	tr.await(t, "status says that the volume is lost", func() bool {
		out, err := tr.Nodes[other].CLI(tr.ctx, "status")
		return err == nil && strings.Contains(out, "hello/data") && strings.Contains(out, home)
	})
	if made := tr.births.counts(); len(made) != 1 {
		t.Errorf("an instance began without the data: %v", made)
	}
	tr.must(t, other, "volume", "remove", "hello/data", "-yes")
	if _, now := tr.single(t, other); now == home {
		t.Errorf("the next instance is on %s, which was removed", now)
	}
}

// applySingle declares the service with instances = "single". more is added to the declaration.
func (tr *trio) applySingle(t *testing.T, more string) {
	t.Helper()
	var routes strings.Builder
	for i, address := range tr.addresses {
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
}`, built.hello, tr.births.url, more, routes.String())
	file := filepath.Join(tr.dir, "single.hcl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tr.must(t, 0, "apply", "-yes", file)
}

// single waits until one instance serves and no others run, and returns it with its node.
func (tr *trio) single(t *testing.T, at int) (id, home string) {
	t.Helper()
	for only, node := range tr.settled(t, at, 1) {
		id, home = only, node
	}
	return id, home
}

// saysWhy waits until `instar status` says that the instance may still run on a node, and how to solve this.
func (tr *trio) saysWhy(t *testing.T, at int, home string) {
	t.Helper()
	out := ""
	defer func() {
		if t.Failed() {
			t.Logf("the last status:\n%s", out)
		}
	}()
	tr.await(t, "status says that "+home+" is waited for", func() bool {
		out, _ = tr.Nodes[at].CLI(tr.ctx, "status")
		return strings.Contains(out, "service hello waits for node "+home) &&
			strings.Contains(out, "instar cluster remove "+home)
	})
}

// neverTwo watches the running processes until end is called, and fails the test if there are two at the same time.
func (tr *trio) neverTwo(t *testing.T) (end func()) {
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			if alive := tr.births.alive(); len(alive) > 1 {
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
