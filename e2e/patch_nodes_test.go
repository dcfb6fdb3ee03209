package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// maintained is a cluster of three nodes whose machines need a restart until their maintenance command has run. The
// command is a script of the test.
type maintained struct {
	*members
	ctx context.Context
	dir string
}

// update records its start and the reason, waits if the test has created a certain file, and then does what the test
// wants.
const update = `#!/bin/sh
set -e
here=%s
echo "$INSTAR_NODE begins: $INSTAR_RESTART" >> "$here/log"
touch "$here/$INSTAR_NODE.runs"
while [ -e "$here/$INSTAR_NODE.wait" ]; do sleep 0.1; done
if [ -e "$here/$INSTAR_NODE.fail" ]; then echo "no space left on device"; exit 7; fi
rm "$here/$INSTAR_NODE/run/reboot-required"
echo "$INSTAR_NODE ends" >> "$here/log"
`

func newMaintained(t *testing.T) *maintained {
	t.Helper()
	return newMaintainedBy(t, neighbours)
}

// newMaintainedBy is newMaintained with the function that starts the nodes.
func newMaintainedBy(
	t *testing.T, start func(*testing.T, ...func(*node.ClusterOptions)) (*members, context.Context),
) *maintained {
	t.Helper()
	dir := t.TempDir()
	script := filepath.Join(dir, "update")
	write := func(name, text string, mode os.FileMode) {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	write(script, fmt.Sprintf(update, dir), 0o700)
	for _, name := range []string{"n1", "n2", "n3"} {
		root := filepath.Join(dir, name)
		write(filepath.Join(root, "etc/os-release"), "PRETTY_NAME=\"Test Linux 1\"\n", 0o600)
		write(filepath.Join(root, "proc/sys/kernel/osrelease"), "6.1.0-30-amd64\n", 0o600)
		write(filepath.Join(root, "run/reboot-required"), "", 0o600)
	}
	m, ctx := start(t, func(o *node.ClusterOptions) {
		targets := o.NodeConfig
		o.NodeConfig = func(i int) string {
			return targets(i) + fmt.Sprintf("maintenance {\n  command = [%q]\n  timeout = \"5m\"\n  root = %q\n}\n",
				script, filepath.Join(dir, fmt.Sprint("n", i)))
		}
	})
	all := &maintained{members: m, ctx: ctx, dir: dir}
	file := filepath.Join(dir, "hello.hcl")
	write(file,
		fmt.Sprintf("service \"hello\" {\n  count = 3\n  artifact { source = %q }\n"+
			"  compute \"process\" { command = [\"./hello\", \"127.0.0.1:${port.http}\"] }\n  port \"http\" {}\n"+
			"  health \"http\" {\n    path = \"/\"\n    interval = \"500ms\"\n    healthy_for = \"500ms\"\n  }\n"+
			"  rollout {\n    bake = \"0s\"\n    keep_previous = \"0s\"\n  }\n}\n", built.hello+"/hello"), 0o600)
	all.must(t, "apply", "-yes", file)
	all.await(t, "every node reports its machine", func() bool {
		return strings.Count(all.must(t, "node", "list"), "needs a restart") == 3
	})
	return all
}

func (m *maintained) must(t *testing.T, args ...string) string {
	t.Helper()
	out, err := m.Nodes[0].CLI(m.ctx, args...)
	if err != nil {
		t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (m *maintained) await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	if err := waittest.Poll(m.ctx, patience, what, waittest.Check(condition)); err != nil {
		t.Fatalf("%v\n%s", err, m.must(t, "patch", "list"))
	}
}

func (m *maintained) file(t *testing.T, name string, there bool) {
	t.Helper()
	path := filepath.Join(m.dir, name)
	var err error
	if there {
		err = os.WriteFile(path, nil, 0o600)
	} else {
		err = os.Remove(path)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (m *maintained) exists(name string) bool {
	_, err := os.Stat(filepath.Join(m.dir, name))
	return err == nil
}

// begin starts a patch of nodes and returns its id.
func (m *maintained) begin(t *testing.T, names ...string) string {
	t.Helper()
	p, err := m.Nodes[0].API.StartPatch(m.ctx, client.Write{Reason: "test"}, core.PatchRequest{
		Nodes: names, AllNodes: len(names) == 0, Run: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	return p.ID
}

// over waits for the end of a patch. Meanwhile, it checks that commands run only on nodes without instances.
func (m *maintained) over(t *testing.T, id string) core.Patch {
	t.Helper()
	var p core.Patch
	m.await(t, "patch "+id+" ends", func() bool {
		for _, n := range m.Nodes {
			now, err := n.API.Patch(m.ctx, id)
			if err != nil {
				continue
			}
			p = now
			for i := range p.Nodes {
				if p.Nodes[i].State != core.StepUpdating {
					continue
				}
				if left, err := n.API.Drain(m.ctx, p.Nodes[i].Node); err == nil && left.Drain != nil && len(left.Left) > 0 {
					t.Errorf("%s has instances while its machine is brought up to date: %+v", left.Node, left.Left)
				}
			}
			return p.State.Over()
		}
		return false
	})
	return p
}

// Machines are patched one after the other, that of the leader last. A daemon that restarts during the command finds it
// again.
func TestMachinesAreBroughtUpToDate(t *testing.T) {
	soak.Only(t)
	m := newMaintained(t)
	leader, err := m.Leader(m.ctx)
	if err != nil {
		t.Fatal(err)
	}
	dies := (leader + 1) % 3
	m.file(t, m.Names[dies]+".wait", true)
	id := m.begin(t)
	m.await(t, "the command runs on "+m.Names[dies], func() bool { return m.exists(m.Names[dies] + ".runs") })
	if err := m.Nodes[dies].Kill(); err != nil {
		t.Fatal(err)
	}
	if err := m.Nodes[dies].StartAgain(m.ctx); err != nil {
		t.Fatal(err)
	}
	m.file(t, m.Names[dies]+".wait", false)
	p := m.over(t, id)
	for _, n := range p.Nodes {
		if n.State != core.StepPatched || len(n.Left) > 0 {
			t.Errorf("%+v", n)
		}
	}
	data, err := os.ReadFile(filepath.Join(m.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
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
		if v, err := m.Nodes[leader].API.NodeView(m.ctx, name); err != nil || v.Member.Drain != nil ||
			len(v.Machine.Restart) > 0 {
			t.Errorf("node %d: %+v, error %v", i+1, v, err)
		}
	}
}

// If the maintenance command fails, the patch ends and the node stays drained. A patch never ends the drain of an
// operator.
func TestMachineThatCannotBeUpdated(t *testing.T) {
	soak.Only(t)
	m := newMaintained(t)
	m.file(t, "n2.fail", true)
	p := m.over(t, m.begin(t, "n2"))
	if n := p.Nodes[0]; n.State != core.StepFailed || !strings.Contains(n.Note, "status 7") ||
		!strings.Contains(n.Note, "instar node drain n2 -undo") {
		t.Errorf("%+v", n)
	}
	if v, err := m.Nodes[0].API.NodeView(m.ctx, "n2"); err != nil || v.Member.Drain == nil ||
		v.Machine.Run.Failure == nil ||
		!slices.Contains(v.Machine.Run.Failure.Logs, "no space left on device") {
		t.Errorf("%+v, error %v", v, err)
	}
	m.file(t, "n2.fail", false)
	out := m.must(t, "patch", "run", "-yes", "-nodes", "n2")
	if v, err := m.Nodes[0].API.NodeView(m.ctx, "n2"); err != nil || v.Member.Drain == nil || len(v.Machine.Restart) > 0 {
		t.Errorf("%+v, error %v\n%s", v, err, out)
	}
}
