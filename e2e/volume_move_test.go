package e2e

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
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// moving is a cluster with the service db: a ledger with a volume, and a route on each node.
type moving struct {
	*maintained
	t       *testing.T
	program string
	service string // that beginUntil moves
}

func newMoving(t *testing.T) *moving {
	t.Helper()
	m := newEmptyMoving(t)
	m.deploy("1", "")
	return m
}

// newEmptyMoving is newMoving without the service db.
func newEmptyMoving(t *testing.T, more ...func(*node.ClusterOptions)) *moving {
	t.Helper()
	inNamespaces := func(t *testing.T, change ...func(*node.ClusterOptions)) (*members, context.Context) {
		return newMembersOf(t, built.bin, append(change, more...)...)
	}
	m := &moving{maintained: newMaintainedBy(t, inNamespaces), t: t, service: "db"}
	failOn(t, node.BuildPackage(m.ctx, built.repository, "./e2e/ledger", m.dir+"/"))
	m.program = filepath.Join(m.dir, "ledger")
	return m
}

func (m *moving) deploy(version, more string) {
	m.t.Helper()
	file := filepath.Join(m.dir, "db.hcl")
	failOn(m.t, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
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
}`, m.program, version, more), 0o600))
	m.must(m.t, "apply", "-yes", file)
}

// write sends lines through the proxy of a node until end is called, which judges them.
func (m *moving) write(through int) (more, end func()) {
	w := m.writers(through)
	name := fmt.Sprint(m.seq())
	w.group.Go(func() { w.write("kept-"+name, true) })
	w.group.Go(func() { w.write("new-"+name, false) })
	more = func() {
		before := w.count()
		m.await(m.t, "more writes", func() bool { return w.count() > before+20 })
	}
	more()
	return more, func() {
		more()
		close(w.stop)
		w.group.Wait()
		w.judge(m.t)
	}
}

func (m *moving) seq() uint64 {
	page, err := m.Nodes[0].API.Volumes(m.ctx, client.List{})
	failOn(m.t, err)
	return page.Seq
}

// home returns the index of the node that has the volume.
func (m *moving) home() int {
	m.t.Helper()
	view, err := m.Nodes[0].API.Volume(m.ctx, "db", "data")
	failOn(m.t, err)
	return slices.Index(m.Names, view.Volume.Node)
}

// awaitOneCopy waits until the volume's node has its directory, and no node has another one.
func (m *moving) awaitOneCopy() {
	m.t.Helper()
	m.await(m.t, "one copy of the volume", func() bool {
		var copies []string
		for _, n := range m.Nodes {
			found, _ := filepath.Glob(filepath.Join(n.DataDir(), "volumes/db/data/*")) // the pattern is valid
			copies = append(copies, found...)
		}
		return len(copies) == 1 && strings.HasPrefix(copies[0], m.Nodes[m.home()].DataDir()+"/") &&
			!strings.Contains(copies[0], ".incoming")
	})
}

func (m *moving) refuses(text string, args ...string) {
	m.t.Helper()
	if out, err := m.Nodes[0].CLI(m.ctx, args...); err == nil || !strings.Contains(out, text) {
		m.t.Errorf("instar %s: %v, want a refusal with %q:\n%s", strings.Join(args, " "), err, text, out)
	}
}

// A database moves under load and back. Its snapshots stay on the former node, and a rollback fetches one from there.
func TestVolumeMoves(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	first := m.home()
	second := (first + 1) % 3
	m.refuses("already", "volume", "move", "db", "-to", m.Names[first], "-yes")
	m.refuses(`no node named "n9"`, "volume", "move", "db", "-to", "n9", "-yes")
	m.refuses("has no volume", "volume", "move", "hello", "-to", "n1", "-yes")

	more, end := m.write(first)
	for _, to := range []int{second, first} {
		if out := m.must(t, "volume", "move", "db", "-to", m.Names[to], "-yes"); !strings.Contains(out, "a pause of") ||
			m.home() != to {
			t.Errorf("the volume is on %s:\n%s", m.Names[m.home()], out)
		}
		more()
		m.awaitOneCopy()
	}
	end()
	if out := m.must(t, "volume", "show", "db/data"); !strings.Contains(out, "a pause of") {
		t.Errorf("the pause is not shown:\n%s", out)
	}

	before := m.lines()
	m.deploy("2", "")
	_, end = m.write(first)
	end()
	m.must(t, "service", "scale", "db", "0", "-wait")
	m.must(t, "volume", "move", "db", "-to", m.Names[second], "-yes")
	m.must(t, "service", "scale", "db", "1", "-wait")
	m.must(t, "rollback", "db", "-restore-data")
	if after := m.lines(); after != before || m.home() != second {
		t.Errorf("after the rollback the ledger has %d bytes, want %d", len(after), len(before))
	}

	m.deploy("3", onNode(m.Names[second]))
	m.refuses("allow both nodes", "volume", "move", "db", "-to", m.Names[first], "-plan")
}

func (m *moving) writers(through int) *writers {
	return &writers{url: "http://" + m.addresses()[through], dial: m.dial, stop: make(chan struct{})}
}

func (m *moving) lines() string { return string(m.writers(0).read(m.t)) }

// beginUntil starts a move, and returns when a node has seen it enter a state.
func (m *moving) beginUntil(watcher, to int, state core.VolumeState) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.ctx, patience)
	defer cancel()
	api, after := m.Nodes[watcher].API, m.seq()
	m.await(m.t, "the move to begin", func() bool { // the last killed node may not be ready yet
		_, err := api.MoveVolumes(ctx, client.Write{}, m.service, m.Names[to])
		return err == nil
	})
	for event, err := range api.Watch(ctx, client.Watch{After: after}) {
		failOn(m.t, err)
		var move core.VolumeMove
		if event.Kind == core.KindVolumeMove && json.Unmarshal(event.Object, &move) == nil && move.State == state {
			return
		}
	}
}

func (m *moving) awaitEnd(at int) (move core.VolumeMove) {
	m.t.Helper()
	m.await(m.t, "the move to end", func() bool {
		move, _ = m.Nodes[at].API.VolumeMove(m.ctx, m.service) // an error is no match
		return move.State.Over()
	})
	return move
}

// The daemon of each side is killed in each state of a move, while clients write. No request fails, no acknowledged
// write is lost, and one copy is left.
func TestVolumeMoveSurvivesCrashes(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	for _, state := range []core.VolumeState{core.VolumeWaiting, core.VolumeReady, core.VolumeSending, core.VolumeMoved} {
		for side := range 2 {
			from := m.home()
			to, third := (from+1)%3, (from+2)%3
			victim := []int{from, to}[side]
			_, end := m.write(third)
			m.beginUntil(third, to, state)
			failOn(t, m.Nodes[victim].Kill())
			failOn(t, m.Nodes[victim].Start(m.ctx))
			failOn(t, m.Nodes[victim].AwaitReady(m.ctx))
			move := m.awaitEnd(third)
			t.Logf("%s killed in %s: %s %s", []string{"source", "target"}[side], state, move.State, move.Failure)
			end()
			m.awaitOneCopy()
		}
	}
}

// A move that is cancelled, or whose target stays away or has no room, leaves volume and service where they are.
func TestVolumeMoveThatFails(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	from := m.home()
	to, third := (from+1)%3, (from+2)%3
	more, end := m.write(third)
	m.beginUntil(third, to, core.VolumeReady)
	failOn(t, m.Nodes[to].Pause())
	if move := m.awaitEnd(third); move.State != core.VolumeFailed || !strings.Contains(move.Failure, "unreachable") {
		t.Errorf("the move to a node that does not answer: %+v", move)
	}
	more()
	failOn(t, m.Nodes[to].Continue())
	m.awaitOneCopy()

	m.beginUntil(third, to, core.VolumeWaiting)
	failOn(t, m.Nodes[to].Pause())
	m.await(t, "the cancel", func() bool { // the paused node may have been the leader
		ctx, cancel := context.WithTimeout(m.ctx, patience/20)
		defer cancel()
		_, err := m.Nodes[third].CLI(ctx, "volume", "move", "db", "-cancel")
		return err == nil
	})
	failOn(t, m.Nodes[to].Continue())

	volumes := filepath.Join(m.Nodes[third].DataDir(), "volumes")
	failOn(t, os.MkdirAll(volumes, 0o711))
	inNode := []string{"-t", fmt.Sprint(m.Nodes[third].Pid()), "-m"}
	execute(t, "nsenter", append(inNode, "mount", "-t", "tmpfs", "-o", "size=1m", "none", volumes)...)
	m.refuses("no room for a copy", "volume", "move", "db", "-to", m.Names[third], "-plan")
	m.beginUntil(third, third, core.VolumeFailed) // without a plan, as in a drain
	if move := m.awaitEnd(third); !strings.Contains(move.Failure, "no room for a copy") {
		t.Errorf("the move to a full disk: %+v", move)
	}
	execute(t, "nsenter", append(inNode, "umount", volumes)...)
	end()
	m.awaitOneCopy()
	if m.home() != from {
		t.Errorf("the volume is on %s", m.Names[m.home()])
	}
}

// Every machine of a cluster with a database is patched under load. Then the database's node leaves the cluster.
func TestMachinesWithADatabaseArePatched(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	_, end := m.write(0)
	p := m.over(t, m.begin(t))
	end()
	isLeft := func(n core.PatchNode) bool { return n.State != core.StepPatched }
	if len(p.Nodes) != 3 || slices.ContainsFunc(p.Nodes, isLeft) {
		t.Errorf("the patch has ended with %+v", p.Nodes)
	}

	if m.home() == 0 { // the commands go to the first node
		m.must(t, "volume", "move", "db", "-to", m.Names[1], "-yes")
	}
	leaves := m.home()
	_, end = m.write(0)
	if out, err := m.Nodes[leaves].CLI(m.ctx, "cluster", "leave", "-drain", "-yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	end()
	if m.home() == leaves {
		t.Error("the volume is on the node that has left")
	}
}

// A database that cannot leave its drained node starts there again after a crash. A snapshot does not wait for ever for
// a node that is down.
func TestVolumeThatStays(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := emptyTrio(t, built.bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "5s"` })
	tr.applySingle(t, "volume \"data\" { path = \"data\" }\n"+onNode("n2"))
	id, _ := tr.single(t, 0)
	tr.must(t, 0, "node", "drain", "n2")
	failOn(t, syscall.Kill(tr.births.alive()[id], syscall.SIGKILL))
	tr.await(t, "the next instance", func() bool {
		now := tr.serving(0)
		return len(now) == 1 && now[id] == ""
	})
	if made := tr.births.counts(); len(made) != 2 {
		t.Errorf("instances were created: %v", made)
	}

	tr.lead(t, []string{"n1", "n3"})
	failOn(t, tr.hosts.Vanish(tr.ctx, 2))
	if out, err := tr.Nodes[0].CLI(tr.ctx, "volume", "snapshot", "hello"); err == nil ||
		!strings.Contains(out, "has failed: node n2 is down") {
		t.Errorf("the snapshot on a node that is down: %v\n%s", err, out)
	}
}

// Three databases are on one node. Only a rebalance with -volumes spreads them.
func TestRebalanceMovesVolumes(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMoving(t)
	m.must(t, "service", "delete", "hello", "-yes", "-wait")
	for _, where := range []string{onNode(m.Names[m.home()]), ""} {
		set := sharingLedger(m.program, "a", "", where) + sharingLedger(m.program, "b", "", where)
		m.must(t, "apply", "-yes", declare(t, strings.ReplaceAll(set, `user    = "daemon"`, "")))
	}
	if out := m.must(t, "service", "rebalance", "-yes"); !strings.Contains(out, "nothing to move") {
		t.Errorf("without -volumes:\n%s", out)
	}
	_, end := m.write(0)
	t.Log(m.must(t, "service", "rebalance", "-volumes", "-yes", "db", "a"))
	end()
	if nodes := m.nodesOf("a", "b", "db"); len(nodes) != 3 {
		t.Errorf("the databases are on %v", nodes)
	}
	if out := m.must(t, "service", "rebalance", "-volumes", "-plan"); !strings.Contains(out, "are balanced") {
		t.Errorf("afterwards:\n%s", out)
	}
}
