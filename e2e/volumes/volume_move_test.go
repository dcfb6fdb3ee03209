package volumes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// awaitOneCopy waits until the volume's node has its directory, and no node has another one.
func awaitOneCopy(m *harness.Moving) {
	m.T.Helper()
	m.Await(m.T, "one copy of the volume", func() bool {
		var copies []string
		for _, n := range m.Nodes {
			found, _ := filepath.Glob(filepath.Join(n.DataDir(), "volumes/db/data/*")) // the pattern is valid
			copies = append(copies, found...)
		}
		return len(copies) == 1 && strings.HasPrefix(copies[0], m.Nodes[m.Home()].DataDir()+"/") &&
			!strings.Contains(copies[0], ".incoming")
	})
}

// A database moves under load and back. Its snapshots stay on the former node, and a rollback fetches one from there.
func TestVolumeMoves(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	first := m.Home()
	second := (first + 1) % 3
	m.Refuses("already", "volume", "move", "db", "-to", m.Names[first], "-yes")
	m.Refuses(`no node named "n9"`, "volume", "move", "db", "-to", "n9", "-yes")
	m.Refuses("has no volume", "volume", "move", "hello", "-to", "n1", "-yes")

	more, end := m.Write(first)
	for _, to := range []int{second, first} {
		if out := m.Must(t, "volume", "move", "db", "-to", m.Names[to], "-yes"); !strings.Contains(out, "a pause of") ||
			m.Home() != to {
			t.Errorf("the volume is on %s:\n%s", m.Names[m.Home()], out)
		}
		more()
		awaitOneCopy(m)
	}
	end()
	if out := m.Must(t, "volume", "show", "db/data"); !strings.Contains(out, "a pause of") {
		t.Errorf("the pause is not shown:\n%s", out)
	}

	before := m.Lines()
	m.Deploy("2", "")
	_, end = m.Write(first)
	end()
	m.Must(t, "service", "scale", "db", "0", "-wait")
	m.Must(t, "volume", "move", "db", "-to", m.Names[second], "-yes")
	m.Must(t, "service", "scale", "db", "1", "-wait")
	m.Must(t, "rollback", "db", "-restore-data")
	if after := m.Lines(); after != before || m.Home() != second {
		t.Errorf("after the rollback the ledger has %d bytes, want %d", len(after), len(before))
	}

	m.Deploy("3", harness.OnNode(m.Names[second]))
	m.Refuses("allow both nodes", "volume", "move", "db", "-to", m.Names[first], "-plan")
}

// beginUntil starts a move, and returns when a node has seen it enter a state.
func beginUntil(m *harness.Moving, watcher, to int, state core.VolumeState) {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.Ctx, harness.Patience)
	defer cancel()
	api, after := m.Nodes[watcher].API, m.Seq()
	m.Await(m.T, "the move to begin", func() bool { // the last killed node may not be ready yet
		_, err := api.MoveVolumes(ctx, client.Write{}, m.Service, m.Names[to])
		return err == nil
	})
	for event, err := range api.Watch(ctx, client.Watch{After: after}) {
		harness.FailOn(m.T, err)
		var move core.VolumeMove
		if event.Kind == core.KindVolumeMove && json.Unmarshal(event.Object, &move) == nil && move.State == state {
			return
		}
	}
}

func awaitEnd(m *harness.Moving, at int) (move core.VolumeMove) {
	m.T.Helper()
	m.Await(m.T, "the move to end", func() bool {
		move, _ = m.Nodes[at].API.VolumeMove(m.Ctx, m.Service) // an error is no match
		return move.State.Over()
	})
	return move
}

// The daemon of each side is killed in each state of a move, while clients write. No request fails, no acknowledged
// write is lost, and one copy is left.
func TestVolumeMoveSurvivesCrashes(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	for _, state := range []core.VolumeState{core.VolumeWaiting, core.VolumeReady, core.VolumeSending, core.VolumeMoved} {
		for side := range 2 {
			from := m.Home()
			to, third := (from+1)%3, (from+2)%3
			victim := []int{from, to}[side]
			_, end := m.Write(third)
			beginUntil(m, third, to, state)
			harness.FailOn(t, m.Nodes[victim].Kill())
			harness.FailOn(t, m.Nodes[victim].Start(m.Ctx))
			harness.FailOn(t, m.Nodes[victim].AwaitReady(m.Ctx))
			move := awaitEnd(m, third)
			t.Logf("%s killed in %s: %s %s", []string{"source", "target"}[side], state, move.State, move.Failure)
			end()
			awaitOneCopy(m)
		}
	}
}

// A move that is cancelled, or whose target stays away or has no room, leaves volume and service where they are.
func TestVolumeMoveThatFails(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	from := m.Home()
	to, third := (from+1)%3, (from+2)%3
	more, end := m.Write(third)
	beginUntil(m, third, to, core.VolumeReady)
	harness.FailOn(t, m.Nodes[to].Pause())
	if move := awaitEnd(m, third); move.State != core.VolumeFailed || !strings.Contains(move.Failure, "unreachable") {
		t.Errorf("the move to a node that does not answer: %+v", move)
	}
	more()
	harness.FailOn(t, m.Nodes[to].Continue())
	awaitOneCopy(m)

	beginUntil(m, third, to, core.VolumeWaiting)
	harness.FailOn(t, m.Nodes[to].Pause())
	m.Await(t, "the cancel", func() bool { // the paused node may have been the leader
		ctx, cancel := context.WithTimeout(m.Ctx, harness.Patience/20)
		defer cancel()
		_, err := m.Nodes[third].CLI(ctx, "volume", "move", "db", "-cancel")
		return err == nil
	})
	harness.FailOn(t, m.Nodes[to].Continue())

	volumes := filepath.Join(m.Nodes[third].DataDir(), "volumes")
	harness.FailOn(t, os.MkdirAll(volumes, 0o711))
	inNode := []string{"-t", fmt.Sprint(m.Nodes[third].Pid()), "-m"}
	harness.Execute(t, "nsenter", append(inNode, "mount", "-t", "tmpfs", "-o", "size=1m", "none", volumes)...)
	m.Refuses("no room for a copy", "volume", "move", "db", "-to", m.Names[third], "-plan")
	beginUntil(m, third, third, core.VolumeFailed) // without a plan, as in a drain
	if move := awaitEnd(m, third); !strings.Contains(move.Failure, "no room for a copy") {
		t.Errorf("the move to a full disk: %+v", move)
	}
	harness.Execute(t, "nsenter", append(inNode, "umount", volumes)...)
	end()
	awaitOneCopy(m)
	if m.Home() != from {
		t.Errorf("the volume is on %s", m.Names[m.Home()])
	}
}

// Every machine of a cluster with a database is patched under load. Then the database's node leaves the cluster.
func TestMachinesWithADatabaseArePatched(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	_, end := m.Write(0)
	p := m.Over(t, m.Begin(t))
	end()
	isLeft := func(n core.PatchNode) bool { return n.State != core.StepPatched }
	if len(p.Nodes) != 3 || slices.ContainsFunc(p.Nodes, isLeft) {
		t.Errorf("the patch has ended with %+v", p.Nodes)
	}

	if m.Home() == 0 { // the commands go to the first node
		m.Must(t, "volume", "move", "db", "-to", m.Names[1], "-yes")
	}
	leaves := m.Home()
	_, end = m.Write(0)
	if out, err := m.Nodes[leaves].CLI(m.Ctx, "cluster", "leave", "-drain", "-yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	end()
	if m.Home() == leaves {
		t.Error("the volume is on the node that has left")
	}
}

// A database that cannot leave its drained node starts there again after a crash. A snapshot does not wait for ever for
// a node that is down.
func TestVolumeThatStays(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "5s"` })
	applySingle(t, tr, "volume \"data\" { path = \"data\" }\n"+harness.OnNode("n2"))
	id, _ := single(t, tr, 0)
	tr.Must(t, 0, "node", "drain", "n2")
	harness.FailOn(t, syscall.Kill(tr.Births.Alive()[id], syscall.SIGKILL))
	tr.Await(t, "the next instance", func() bool {
		now := tr.Serving(0)
		return len(now) == 1 && now[id] == ""
	})
	if made := tr.Births.Counts(); len(made) != 2 {
		t.Errorf("instances were created: %v", made)
	}

	tr.Lead(t, []string{"n1", "n3"})
	harness.FailOn(t, tr.Hosts.Vanish(tr.Ctx, 2))
	if out, err := tr.Nodes[0].CLI(tr.Ctx, "volume", "snapshot", "hello"); err == nil ||
		!strings.Contains(out, "has failed: node n2 is down") {
		t.Errorf("the snapshot on a node that is down: %v\n%s", err, out)
	}
}

// Three databases are on one node. Only a rebalance with -volumes spreads them.
func TestRebalanceMovesVolumes(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMoving(t)
	m.Must(t, "service", "delete", "hello", "-yes", "-wait")
	for _, where := range []string{harness.OnNode(m.Names[m.Home()]), ""} {
		set := harness.SharingLedger(m.Program, "a", "", where) + harness.SharingLedger(m.Program, "b", "", where)
		m.Must(t, "apply", "-yes", harness.Declare(t, strings.ReplaceAll(set, `user    = "daemon"`, "")))
	}
	if out := m.Must(t, "service", "rebalance", "-yes"); !strings.Contains(out, "nothing to move") {
		t.Errorf("without -volumes:\n%s", out)
	}
	_, end := m.Write(0)
	t.Log(m.Must(t, "service", "rebalance", "-volumes", "-yes", "db", "a"))
	end()
	if nodes := nodesOf(m, "a", "b", "db"); len(nodes) != 3 {
		t.Errorf("the databases are on %v", nodes)
	}
	if out := m.Must(t, "service", "rebalance", "-volumes", "-plan"); !strings.Contains(out, "are balanced") {
		t.Errorf("afterwards:\n%s", out)
	}
}
