package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Moving is a cluster with the service db: a ledger with a volume, and a route on each node.
type Moving struct {
	*Maintained
	T       *testing.T
	Program string
	Service string // that beginUntil moves
}

// NewMoving runs the cluster and the first version of the service.
func NewMoving(t *testing.T) *Moving {
	t.Helper()
	m := NewEmptyMoving(t)
	m.Deploy("1", "")
	return m
}

// NewEmptyMoving is NewMoving without the service db.
func NewEmptyMoving(t *testing.T, more ...func(*node.ClusterOptions)) *Moving {
	t.Helper()
	inNamespaces := func(t *testing.T, change ...func(*node.ClusterOptions)) (*Members, context.Context) {
		return NewMembersOf(t, Built.Bin, append(change, more...)...)
	}
	m := &Moving{Maintained: newMaintainedBy(t, inNamespaces), T: t, Service: "db"}
	FailOn(t, node.BuildPackage(m.Ctx, Built.Repository, "./e2e/apps/ledger", m.Dir+"/"))
	m.Program = filepath.Join(m.Dir, "ledger")
	return m
}

// Deploy applies a version of the service db.
func (m *Moving) Deploy(version, more string) {
	m.T.Helper()
	file := filepath.Join(m.Dir, "db.hcl")
	FailOn(m.T, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
  artifact { source = %q }
  compute "process" { command = ["./ledger", "127.0.0.1:${port.http}", "data/ledger"] }
  port "http" {}
  env = { VERSION = %q }
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  route "db" { listen = "0.0.0.0:8080" }
  volume "data" {
    path     = "data"
    snapshot = true
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %s
}`, m.Program, version, more), 0o600))
	m.Must(m.T, "apply", "-yes", file)
}

// Write sends lines through the proxy of a node until end is called, which judges them.
func (m *Moving) Write(through int) (more, end func()) {
	w := m.writers(through)
	name := fmt.Sprint(m.Seq())
	w.Group.Go(func() { w.Write("kept-"+name, true) })
	w.Group.Go(func() { w.Write("new-"+name, false) })
	more = func() {
		before := w.Count()
		m.Await(m.T, "more writes", func() bool { return w.Count() > before+20 })
	}
	more()
	return more, func() {
		more()
		close(w.Stop)
		w.Group.Wait()
		w.Judge(m.T)
	}
}

// Seq returns the position of the first node in the log.
func (m *Moving) Seq() uint64 {
	page, err := m.Nodes[0].API.Volumes(m.Ctx, client.List{})
	FailOn(m.T, err)
	return page.Seq
}

// Home returns the index of the node that has the volume.
func (m *Moving) Home() int {
	m.T.Helper()
	view, err := m.Nodes[0].API.Volume(m.Ctx, "db", "data")
	FailOn(m.T, err)
	return slices.Index(m.Names, view.Volume.Node)
}

// Refuses runs the client, which must fail and print the text.
func (m *Moving) Refuses(text string, args ...string) {
	m.T.Helper()
	if out, err := m.Nodes[0].CLI(m.Ctx, args...); err == nil || !strings.Contains(out, text) {
		m.T.Errorf("instar %s: %v, want a refusal with %q:\n%s", strings.Join(args, " "), err, text, out)
	}
}

func (m *Moving) writers(through int) *Writers {
	return &Writers{URL: "http://" + m.Addresses()[through], Dial: m.Dial, Stop: make(chan struct{})}
}

// Lines returns the content of the ledger.
func (m *Moving) Lines() string { return string(m.writers(0).Read(m.T)) }
