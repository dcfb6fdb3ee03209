package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// trio is a cluster of three voters, each with a proxy, and a service on all of them.
type trio struct {
	*members
	dir       string
	addresses []string // of the route on each node
	births    *register
	ctx       context.Context
}

// newTrio runs the cluster and the service.
func newTrio(t *testing.T) *trio {
	t.Helper()
	return newTrioOf(t, built.bin)
}

// newTrioOf is like newTrio, with the binaries in a folder and changed options.
func newTrioOf(t *testing.T, bin string, change ...func(*node.ClusterOptions)) *trio {
	t.Helper()
	tr := emptyTrio(t, bin, change...)
	tr.apply(t, 0, "hello", 3)
	return tr
}

// emptyTrio is like newTrioOf without the service.
func emptyTrio(t *testing.T, bin string, change ...func(*node.ClusterOptions)) *trio {
	t.Helper()
	m, ctx := newMembersOf(t, bin, change...)
	dir, err := node.TempDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return &trio{
		members: m, dir: dir, addresses: m.addresses(), births: newFileRegister(t, filepath.Join(dir, "births")), ctx: ctx,
	}
}

// apply declares the service through a node, and waits until it serves. Its instances answer with the greeting.
func (tr *trio) apply(t *testing.T, through int, greeting string, count int) {
	t.Helper()
	tr.applyBy(t, through, greeting, count, "")
}

// applyBy is like apply, with more attributes in the rollout block.
func (tr *trio) applyBy(t *testing.T, through int, greeting string, count int, rollout string) {
	t.Helper()
	var routes strings.Builder
	for i, address := range tr.addresses {
		fmt.Fprintf(&routes, "  route \"web%d\" {\n    target = \"edge%d\"\n    listen = %q\n  }\n", i+1, i+1, address)
	}
	file := filepath.Join(tr.dir, "hello.hcl")
	text := fmt.Sprintf(`service "hello" {
  count = %d
  artifact { source = %q }
  compute "process" { command = ["./announce", %q, "./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = %q }
  health "http" {
    path        = "/"
    interval    = "500ms"
    timeout     = "5s"
    healthy_for = "500ms"
  }
%s  rollout {
    bake          = "0s"
    keep_previous = "0s"
%s  }
}`, count, built.hello, tr.births.url, greeting, routes.String(), rollout)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tr.must(t, through, "apply", "-yes", file)
}

// must runs the client on a node. The command must succeed.
func (tr *trio) must(t *testing.T, at int, args ...string) string {
	t.Helper()
	out, err := tr.Nodes[at].CLI(tr.ctx, args...)
	if err != nil {
		t.Fatalf("instar %s at %s: %v\n%s", strings.Join(args, " "), tr.Names[at], err, out)
	}
	return out
}

// await polls until condition returns true.
func (tr *trio) await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	failOn(t, waittest.Poll(tr.ctx, patience, what, waittest.Check(condition)))
}

// serving returns the healthy instances of the active revision with their nodes, according to a node; nil if that
// does not respond.
func (tr *trio) serving(at int) map[string]string {
	api := tr.Nodes[at].API
	service, err := api.Service(tr.ctx, "hello", 0)
	if err != nil {
		return nil
	}
	page, err := api.Instances(tr.ctx, client.List{Service: "hello"})
	if err != nil {
		return nil
	}
	found := map[string]string{}
	for i := range page.Items {
		v := &page.Items[i]
		if v.Instance.Revision == service.Service.Active && v.Instance.Desired == core.DesiredRun && v.Status != nil &&
			v.Status.Healthy &&
			v.Status.Phase == core.InstanceRunning {
			found[v.Instance.ID] = v.Instance.Node
		}
	}
	return found
}

// settled waits until count instances serve and no others run.
func (tr *trio) settled(t *testing.T, at, count int) map[string]string {
	t.Helper()
	var now map[string]string
	tr.await(t, fmt.Sprintf("%d instances serve, and nothing else runs", count), func() bool {
		now = tr.serving(at)
		return len(now) == count && sameKeys(now, tr.births.alive())
	})
	return now
}

func sameKeys[V, W any](a map[string]V, b map[string]W) bool {
	return slices.Equal(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b)))
}

// onceEach fails the test if an instance was started twice.
func (tr *trio) onceEach(t *testing.T) {
	t.Helper()
	for id, n := range tr.births.counts() {
		if n != 1 {
			t.Errorf("%s was made %d times", id, n)
		}
	}
}

// oneRoot waits until all nodes have the records of the first, and compares the roots of their logs.
func (tr *trio) oneRoot(t *testing.T) {
	t.Helper()
	first, err := tr.Nodes[0].API.Head(tr.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range tr.Nodes[1:] {
		tr.await(t, tr.Names[i+1]+" has every record", func() bool {
			head, err := n.API.Head(tr.ctx, first.Size)
			if err != nil {
				return false
			}
			if head.Root != first.Root || head.Origin != first.Origin {
				t.Fatalf("%s has %+v, %s has %+v", tr.Names[i+1], head, tr.Names[0], first)
			}
			return true
		})
	}
}

// recovery returns the state of the recovery after a restore; false without a recovery, or if the node does not
// respond.
func (tr *trio) recovery(at int) (core.RecoveryView, bool) {
	view, err := tr.Nodes[at].API.Recovery(tr.ctx)
	return view, err == nil
}

// over waits for the end of the recovery.
func (tr *trio) over(t *testing.T) {
	t.Helper()
	tr.await(t, "the recovery's end", func() bool {
		_, err := tr.Nodes[0].API.Recovery(tr.ctx)
		return core.IsNotFound(err)
	})
}
