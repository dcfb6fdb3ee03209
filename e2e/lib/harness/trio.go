package harness

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Trio is a cluster of three voters, each with a proxy, and a service on all of them.
type Trio struct {
	*Members
	Dir       string
	Addresses []string // of the route on each node
	Births    *Register
	Ctx       context.Context
}

// NewTrio runs the cluster and the service.
func NewTrio(t *testing.T) *Trio {
	t.Helper()
	return NewTrioOf(t, Built.Bin)
}

// NewTrioOf is like NewTrio, with the binaries in a folder and changed options.
func NewTrioOf(t *testing.T, bin string, change ...func(*node.ClusterOptions)) *Trio {
	t.Helper()
	tr := EmptyTrio(t, bin, change...)
	tr.Apply(t, 0, "hello", 3)
	return tr
}

// EmptyTrio is like NewTrioOf without the service.
func EmptyTrio(t *testing.T, bin string, change ...func(*node.ClusterOptions)) *Trio {
	t.Helper()
	m, ctx := NewMembersOf(t, bin, change...)
	dir, err := node.TempDir()
	FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return &Trio{
		Members: m, Dir: dir, Addresses: m.Addresses(), Births: NewFileRegister(t, filepath.Join(dir, "births")), Ctx: ctx,
	}
}

// Apply declares the service through a node, and waits until it serves. Its instances answer with the greeting.
func (tr *Trio) Apply(t *testing.T, through int, greeting string, count int) {
	t.Helper()
	tr.ApplyBy(t, through, greeting, count, "")
}

// ApplyBy is like apply, with more attributes in the rollout block.
func (tr *Trio) ApplyBy(t *testing.T, through int, greeting string, count int, rollout string) {
	t.Helper()
	var routes strings.Builder
	for i, address := range tr.Addresses {
		fmt.Fprintf(&routes, "  route \"web%d\" {\n    target = \"edge%d\"\n    listen = %q\n  }\n", i+1, i+1, address)
	}
	file := filepath.Join(tr.Dir, "hello.hcl")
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
}`, count, Built.Hello, tr.Births.URL, greeting, routes.String(), rollout)
	FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	tr.Must(t, through, "apply", "-yes", file)
}

// Must runs the client on a node. The command must succeed.
func (tr *Trio) Must(t *testing.T, at int, args ...string) string {
	t.Helper()
	out, err := tr.Nodes[at].CLI(tr.Ctx, args...)
	if err != nil {
		t.Fatalf("instar %s at %s: %v\n%s", strings.Join(args, " "), tr.Names[at], err, out)
	}
	return out
}

// Await polls until condition returns true.
func (tr *Trio) Await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	FailOn(t, waittest.Poll(tr.Ctx, Patience, what, waittest.Check(condition)))
}

// Serving returns the healthy instances of the active revision with their nodes, according to a node; nil if that
// does not respond.
func (tr *Trio) Serving(at int) map[string]string {
	api := tr.Nodes[at].API
	service, err := api.Service(tr.Ctx, "hello", 0)
	if err != nil {
		return nil
	}
	page, err := api.Instances(tr.Ctx, client.List{Service: "hello"})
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

// Settled waits until count instances serve and no others run.
func (tr *Trio) Settled(t *testing.T, at, count int) map[string]string {
	t.Helper()
	var now map[string]string
	tr.Await(t, fmt.Sprintf("%d instances serve, and nothing else runs", count), func() bool {
		now = tr.Serving(at)
		return len(now) == count && SameKeys(now, tr.Births.Alive())
	})
	return now
}

// SameKeys reports whether two maps have the same keys.
func SameKeys[V, W any](a map[string]V, b map[string]W) bool {
	return slices.Equal(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b)))
}

// OnceEach fails the test if an instance was started twice.
func (tr *Trio) OnceEach(t *testing.T) {
	t.Helper()
	for id, n := range tr.Births.Counts() {
		if n != 1 {
			t.Errorf("%s was made %d times", id, n)
		}
	}
}

// OneRoot waits until all nodes have the records of the first, and compares the roots of their logs.
func (tr *Trio) OneRoot(t *testing.T) {
	t.Helper()
	first, err := tr.Nodes[0].API.Head(tr.Ctx, 0)
	FailOn(t, err)
	for i, n := range tr.Nodes[1:] {
		tr.Await(t, tr.Names[i+1]+" has every record", func() bool {
			head, err := n.API.Head(tr.Ctx, first.Size)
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

// Recovery returns the state of the recovery after a restore; false without a recovery, or if the node does not
// respond.
func (tr *Trio) Recovery(at int) (core.RecoveryView, bool) {
	view, err := tr.Nodes[at].API.Recovery(tr.Ctx)
	return view, err == nil
}

// Over waits for the end of the recovery.
func (tr *Trio) Over(t *testing.T) {
	t.Helper()
	tr.Await(t, "the recovery's end", func() bool {
		_, err := tr.Nodes[0].API.Recovery(tr.Ctx)
		return core.IsNotFound(err)
	})
}

// Served sends a request to the proxy of a node from the network of the clients.
func (tr *Trio) Served(at int) bool {
	c := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: tr.Dial, DisableKeepAlives: true}}
	res, err := c.Get("http://" + tr.Addresses[at])
	if err != nil {
		return false
	}
	body, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	return err == nil && res.StatusCode == http.StatusOK && strings.HasPrefix(string(body), "hello from ")
}

// Lose kills all daemons and deletes their data. Only drivers and instances remain.
func (tr *Trio) Lose(t *testing.T) {
	t.Helper()
	for _, n := range tr.Nodes {
		FailOn(t, n.Kill())
	}
	for i, n := range tr.Nodes {
		for _, lost := range []string{"store", "identity", "cluster.json"} {
			FailOn(t, os.RemoveAll(filepath.Join(n.DataDir(), lost)))
		}
		if err := n.StartAgain(tr.Ctx); err != nil {
			t.Fatalf("%s: %v", tr.Names[i], err)
		}
	}
}

// Lead pauses the leader until one of the named nodes leads.
func (tr *Trio) Lead(t *testing.T, names []string) {
	t.Helper()
	for {
		at, err := tr.Leader(tr.Ctx)
		FailOn(t, err)
		for _, name := range names {
			if tr.Names[at] == name {
				return
			}
		}
		FailOn(t, tr.Nodes[at].Pause())
		_, err = tr.Leader(tr.Ctx, tr.Names[at])
		FailOn(t, tr.Nodes[at].Continue())
		FailOn(t, err)
		FailOn(t, tr.AwaitVoters(tr.Ctx, 3))
	}
}
