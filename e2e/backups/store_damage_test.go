package backups

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// rot flips a bit wherever the state file of a node has a text. The node may run.
func rot(t *testing.T, n *node.Node, text string) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(n.DataDir(), "store/state.db"), os.O_RDWR, 0)
	harness.FailOn(t, err)
	data, err := os.ReadFile(file.Name())
	harness.FailOn(t, err)
	if !bytes.Contains(data, []byte(text)) {
		t.Fatalf("%q is not in %s", text, file.Name())
	}

	for at := bytes.Index(data, []byte(text)); at >= 0; at = bytes.Index(data, []byte(text)) {
		data[at] ^= 1
		_, err := file.WriteAt(data[at:at+1], int64(at))
		harness.FailOn(t, err)
	}
	harness.FailOn(t, file.Close())
}

// The reasons of a record that is only history, and of one that has a current object.
const oldReason, currentReason = "a reason of long ago", "a reason that still counts"

var markingCommands = [][]string{
	{"checkpoint", "create", "former", "-reason", oldReason},
	{"checkpoint", "delete", "former"},
	{"checkpoint", "create", "lasting", "-reason", currentReason},
}

func newMarked(t *testing.T) (b *harness.BackedUp, goodFile string) {
	b = newBackedUp(t, os.Getenv("PATH"))
	for _, command := range markingCommands {
		b.Must(command...)
	}
	initBackups(b)
	goodFile = filepath.Join(t.TempDir(), "good.instar")
	b.Must("snapshot", "save", goodFile)
	return b, goodFile
}

func TestDamagedStoreIsRepairedFromABackup(t *testing.T) {
	soak.Only(t)
	b, goodFile := newMarked(t)
	place := filepath.Join(b.Dir, "files")
	b.Must("backup", "create")
	goodBackup := lastJob(b).Name
	b.Must("snapshot", "save", "-to", place)
	goodFiles, _ := filepath.Glob(place + "/*")
	rot(t, b.Node, oldReason)

	b.WantExit(1, "lacks history of the cluster", "backup", "create")
	b.WantExit(1, "damaged store", "snapshot", "save", "-to", place)
	b.WantExit(1, "store_damaged", "status", "-check")
	b.MustContain(b.MustFail("audit", "verify"), "cannot be verified: record ")
	b.MustContain(b.MustFail("backup", "remove", "-yes", goodBackup), "complete")
	b.Must("snapshot", "prune", "-in", place, "-keep", "1")
	if !harness.Exists(goodFiles[0]) {
		t.Fatal("a damaged snapshot file has displaced the last good one")
	}

	b.Restart()
	b.MustContain(b.Must("status"), "`instar snapshot repair`")

	// A loss cannot be accepted while the backups are out of reach.
	harness.FailOn(t, os.Rename(b.Repository, b.Repository+".away"))
	b.MustContain(b.MustFail("snapshot", "repair", "-accept-damage"), "a backup may have that")
	harness.FailOn(t, os.Rename(b.Repository+".away", b.Repository))

	b.MustContain(b.Must("snapshot", "repair"), "is repaired")
	if out := b.Must("status"); strings.Contains(out, "snapshot repair") {
		t.Errorf("the problem has not ended:\n%s", out)
	}
	b.Must("backup", "create")

	// With a damaged current object, the node does not start.
	harness.FailOn(t, b.Node.Stop(t.Context()))
	rot(t, b.Node, currentReason)
	if b.Node.Start(t.Context()) == nil {
		t.Fatal("the node has started")
	}
	b.MustContain(b.Node.Log(10), "checkpoint/lasting", "instard repair FILE")
	harness.Execute(t, b.Node.Binary("instard"), "repair", "-data-dir", b.Node.DataDir(), goodFile)
	harness.FailOn(t, b.Node.Start(t.Context()))
	b.Must("audit", "verify")
}

func TestDamagedHistoryIsRestoredWithAHole(t *testing.T) {
	soak.Only(t)
	b, goodFile := newMarked(t)
	saved, badFile := tree(b), filepath.Join(t.TempDir(), "bad.instar")
	rot(t, b.Node, oldReason)
	b.MustFail("backup", "create")
	b.MustFail("snapshot", "save", badFile)
	b.MustFail("snapshot", "verify", badFile)
	b.WantExit(1, "-accept-damage", "snapshot", "repair")
	b.MustContain(b.Must("snapshot", "repair", "-accept-damage"), "has a hole at record ")
	b.MustContain(b.MustFail("audit", "list", "-n", "1000"), "snapshot.repair", "a loss on node")

	// A refusal leaves the directory ready for another attempt.
	stage := []string{"restore", "-data-dir", filepath.Join(t.TempDir(), "d")}
	out, _ := exec.Command(b.Node.Binary("instard"), append(stage, badFile)...).CombinedOutput()
	b.MustContain(string(out), "add -accept-damage")
	harness.Execute(t, b.Node.Binary("instard"), append(stage, "-accept-damage", badFile)...)

	restore := loseSite(b)
	b.MustContain(b.MustFail(restore...), "add -accept-damage")
	b.Must(append(restore, "-accept-damage")...)
	wantTree(b, saved)
	b.MustContain(b.MustFail("audit", "verify"), "hole at record ")
	b.MustContain(b.MustFail("report", "create", "-framework", "soc2", "-from", "2020-01-01", "-o", "json"), "hole at")
	b.Must("audit", "prove", "1")
	b.MustContain(b.MustFail("audit", "list", "-n", "1000"), "checkpoint.create", "hole at record ", "a loss is")
	b.Must("backup", "resume")
	b.Must("backup", "create")

	b.MustContain(b.Must("snapshot", "repair", goodFile), "is repaired")
	b.Must("audit", "verify")
}

func TestDamagedMemberRepairsItself(t *testing.T) {
	soak.Only(t)
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	for _, command := range markingCommands {
		tr.Must(t, 0, command...)
	}
	tr.OneRoot(t)

	n := tr.Nodes[2]
	harness.FailOn(t, n.Stop(t.Context()))
	rot(t, n, oldReason)
	rot(t, n, currentReason)
	harness.FailOn(t, n.Start(t.Context()))
	tr.Must(t, 2, "audit", "verify")
	if log := n.Log(1000); !strings.Contains(log, "was damaged, and is repaired") {
		t.Errorf("the log does not name the damage:\n%s", log)
	}
}

// Only the leader writes decisions, but each node must accept its own hole.
func TestEachMemberAcceptsALostRecord(t *testing.T) {
	soak.Only(t)
	c, ctx := harness.Neighbours(t)
	must := func(n *node.Node, args ...string) string {
		t.Helper()
		out, err := n.CLI(ctx, args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	for _, command := range markingCommands {
		must(c.Nodes[0], command...)
	}
	for _, n := range c.Nodes {
		must(n, "snapshot", "save", filepath.Join(t.TempDir(), "flushed.instar"))
		rot(t, n, oldReason)
	}

	for _, n := range c.Nodes {
		if out := must(n, "snapshot", "repair", "-accept-damage"); !strings.Contains(out, "has a hole at record ") {
			t.Error(out)
		}
	}
}
