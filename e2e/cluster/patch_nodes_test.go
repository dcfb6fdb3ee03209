package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// Machines are patched one after the other, that of the leader last. A daemon that restarts during the command finds it
// again.
func TestMachinesAreBroughtUpToDate(t *testing.T) {
	soak.Only(t)
	m := harness.NewMaintained(t)
	leader, err := m.Leader(m.Ctx)
	harness.FailOn(t, err)
	dies := (leader + 1) % 3
	m.File(t, m.Names[dies]+".wait", true)
	id := m.Begin(t)
	m.Await(t, "the command runs on "+m.Names[dies], func() bool { return m.Exists(m.Names[dies] + ".runs") })
	harness.FailOn(t, m.Nodes[dies].Kill())
	harness.FailOn(t, m.Nodes[dies].StartAgain(m.Ctx))
	m.File(t, m.Names[dies]+".wait", false)
	p := m.Over(t, id)
	for _, n := range p.Nodes {
		if n.State != core.StepPatched || len(n.Left) > 0 {
			t.Errorf("%+v", n)
		}
	}
	data, err := os.ReadFile(filepath.Join(m.Dir, "log"))
	harness.FailOn(t, err)
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	if len(lines) != 6 || !strings.HasPrefix(lines[4], m.Names[leader]) {
		t.Errorf("each command runs once, and that of %s last:\n%s", m.Names[leader], data)
	}
	for i := 0; i+1 < len(lines); i += 2 {
		name, _, _ := strings.Cut(lines[i], " ")
		if lines[i] != name+" begins: /run/reboot-required asks for it" || lines[i+1] != name+" ends" {
			t.Errorf("one after the other:\n%s", data)
		}
	}
	for i, name := range m.Names {
		if v, err := m.Nodes[leader].API.NodeView(m.Ctx, name); err != nil || v.Member.Drain != nil ||
			len(v.Machine.Restart) > 0 {
			t.Errorf("node %d: %+v, error %v", i+1, v, err)
		}
	}
}

// If the maintenance command fails, the patch ends and the node stays drained. A patch never ends the drain of an
// operator.
func TestMachineThatCannotBeUpdated(t *testing.T) {
	soak.Only(t)
	m := harness.NewMaintained(t)
	m.File(t, "n2.fail", true)
	p := m.Over(t, m.Begin(t, "n2"))
	if n := p.Nodes[0]; n.State != core.StepFailed || !strings.Contains(n.Note, "status 7") ||
		!strings.Contains(n.Note, "instar node drain n2 -undo") {
		t.Errorf("%+v", n)
	}
	if v, err := m.Nodes[0].API.NodeView(m.Ctx, "n2"); err != nil || v.Member.Drain == nil ||
		v.Machine.Run.Failure == nil ||
		!slices.Contains(v.Machine.Run.Failure.Logs, "no space left on device") {
		t.Errorf("%+v, error %v", v, err)
	}
	m.File(t, "n2.fail", false)
	out := m.Must(t, "patch", "run", "-yes", "-nodes", "n2")
	if v, err := m.Nodes[0].API.NodeView(m.Ctx, "n2"); err != nil || v.Member.Drain == nil || len(v.Machine.Restart) > 0 {
		t.Errorf("%+v, error %v\n%s", v, err, out)
	}
}
