package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Maintained is a cluster of three nodes whose machines need a restart until their maintenance command has run. The
// command is a script of the test.
type Maintained struct {
	*Members
	Ctx context.Context
	Dir string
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

// NewMaintained runs the cluster on this machine.
func NewMaintained(t *testing.T) *Maintained {
	t.Helper()
	return newMaintainedBy(t, Neighbours)
}

// newMaintainedBy is NewMaintained with the function that starts the nodes.
func newMaintainedBy(
	t *testing.T, start func(*testing.T, ...func(*node.ClusterOptions)) (*Members, context.Context),
) *Maintained {
	t.Helper()
	dir := t.TempDir()
	script := filepath.Join(dir, "update")
	write := func(name, text string, mode os.FileMode) {
		FailOn(t, os.MkdirAll(filepath.Dir(name), 0o700))
		FailOn(t, os.WriteFile(name, []byte(text), mode))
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
	all := &Maintained{Members: m, Ctx: ctx, Dir: dir}
	file := filepath.Join(dir, "hello.hcl")
	write(file,
		fmt.Sprintf("service \"hello\" {\n  count = 3\n  artifact { source = %q }\n"+
			"  compute \"process\" { command = [\"./hello\", \"127.0.0.1:${port.http}\"] }\n  port \"http\" {}\n"+
			"  health \"http\" {\n    path = \"/\"\n    interval = \"500ms\"\n    healthy_for = \"500ms\"\n  }\n"+
			"  rollout {\n    bake = \"0s\"\n    keep_previous = \"0s\"\n  }\n}\n", Built.Hello+"/hello"), 0o600)
	all.Must(t, "apply", "-yes", file)
	all.Await(t, "every node reports its machine", func() bool {
		return strings.Count(all.Must(t, "node", "list"), "needs a restart") == 3
	})
	return all
}

// Must runs the client on the first node. The command must succeed.
func (m *Maintained) Must(t *testing.T, args ...string) string {
	t.Helper()
	out, err := m.Nodes[0].CLI(m.Ctx, args...)
	if err != nil {
		t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// Await polls until condition returns true. A failure lists the patches.
func (m *Maintained) Await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	if err := waittest.Poll(m.Ctx, Patience, what, waittest.Check(condition)); err != nil {
		t.Fatalf("%v\n%s", err, m.Must(t, "patch", "list"))
	}
}

// File creates or removes a file in the folder of the test.
func (m *Maintained) File(t *testing.T, name string, there bool) {
	t.Helper()
	path := filepath.Join(m.Dir, name)
	var err error
	if there {
		err = os.WriteFile(path, nil, 0o600)
	} else {
		err = os.Remove(path)
	}
	FailOn(t, err)
}

// Exists reports whether the folder of the test has a file.
func (m *Maintained) Exists(name string) bool {
	_, err := os.Stat(filepath.Join(m.Dir, name))
	return err == nil
}

// Begin starts a patch of nodes and returns its id.
func (m *Maintained) Begin(t *testing.T, names ...string) string {
	t.Helper()
	p, err := m.Nodes[0].API.StartPatch(m.Ctx, client.Write{Reason: "test"}, core.PatchRequest{
		Nodes: names, AllNodes: len(names) == 0, Run: true,
	})
	FailOn(t, err)
	return p.ID
}

// Over waits for the end of a patch. Meanwhile, it checks that commands run only on nodes without instances.
func (m *Maintained) Over(t *testing.T, id string) core.Patch {
	t.Helper()
	var p core.Patch
	m.Await(t, "patch "+id+" ends", func() bool {
		for _, n := range m.Nodes {
			now, err := n.API.Patch(m.Ctx, id)
			if err != nil {
				continue
			}
			p = now
			for i := range p.Nodes {
				if p.Nodes[i].State != core.StepUpdating {
					continue
				}
				if left, err := n.API.Drain(m.Ctx, p.Nodes[i].Node); err == nil && left.Drain != nil && len(left.Left) > 0 {
					t.Errorf("%s has instances while its machine is brought up to date: %+v", left.Node, left.Left)
				}
			}
			return p.State.Over()
		}
		return false
	})
	return p
}
