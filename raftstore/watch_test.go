package raftstore

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/raftstore/fsm"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestInstallsWithoutProgress(t *testing.T) {
	var i installs
	at := func(index, installed uint64) fsm.Position {
		return fsm.Position{RaftIndex: index, Installed: installed}
	}
	for epoch := range uint64(installsWithoutProgress - 1) {
		if i.look(epoch+1, at(100, 100)) {
			t.Fatalf("gave up after install %d", epoch+1)
		}
	}
	if i.look(installsWithoutProgress-1, at(100, 100)) {
		t.Error("an idle cluster after an install is treated as a livelock")
	}
	if !i.look(installsWithoutProgress, at(100, 100)) {
		t.Error("does not give up")
	}
	i = installs{}
	for epoch := range uint64(20) {
		if i.look(epoch+1, at(100, 100)) || i.look(epoch+1, at(101, 100)) {
			t.Fatal("stops although the position advances after every install")
		}
	}
}

func TestLaggards(t *testing.T) {
	var l laggards
	now := time.Now()
	m := func(last, lag uint64) *Member {
		return &Member{Name: "n2", Lag: lag, Progress: &forward.Progress{LogLast: last}}
	}
	for i, c := range []struct {
		member *Member
		want   time.Duration
	}{
		{m(10, 0), 0},
		{m(10, 0), 0},                // up to date
		{m(10, 5), time.Second},      // behind since the previous check
		{m(10, 9), 2 * time.Second},  // still
		{m(12, 9), 0},                // moves
		{m(12, 9), 1 * time.Second},  // no more
		{&Member{Name: "n2"}, 0},     // unreachable, which is another problem
		{m(12, 9), 0},                // back
		{m(12, 12), 1 * time.Second}, // and stuck
	} {
		if got := l.look(c.member, now.Add(time.Duration(i)*time.Second)); got != c.want {
			t.Errorf("look %d: %s, want %s", i, got, c.want)
		}
	}
}

func comparesOften(c *Config) { c.watchEvery = 50 * time.Millisecond }

// diverge makes a node apply another record than the cluster at the same position.
func diverge(t *testing.T, n *node) {
	t.Helper()
	txn := writeTxn("forged", "x")
	txn.Meta.Time = time.Now()
	raw, err := audit.Encode(txn)
	if err != nil {
		t.Fatal(err)
	}
	position := n.machine.Position()
	entry := fsm.Entry{Index: position.RaftIndex + 1, Term: position.RaftTerm, Data: fsm.EncodeGroup([][]byte{raw})}
	if outcomes, err := n.machine.Apply([]fsm.Entry{entry}); err != nil || outcomes[0][0].Err != nil {
		t.Fatal(outcomes, err)
	}
}

// writeUnlessStopped writes the record that differs from the one of a diverged node. After an election, that node may
// stop before there is an answer.
func writeUnlessStopped(t *testing.T, through, diverged *node) {
	t.Helper()
	waittest.Until(t, "the write is committed, or the node has stopped", func() bool {
		_, err := through.Propose(diverged.stopping, writeTxn("second", "x"))
		return err == nil || diverged.stopping.Err() != nil
	})
}

func stopsAsDiverged(t *testing.T, n *node) {
	t.Helper()
	select {
	case err := <-n.Failed():
		if core.CodeOf(err) != core.CodeCorrupt || !strings.Contains(err.Error(), n.Node()) {
			t.Errorf("stopped with %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("a node with a different log continues")
	}
}

// TestDivergedFollowerStops: one of three nodes has a different record.
func TestDivergedFollowerStops(t *testing.T) {
	c := newSteadyNodes(t, 3, comparesOften)
	c.write(c.leader(), "first")
	bad := c.follower()
	waittest.Until(t, "it has caught up", func() bool { return bad.Seq() == 1 })
	diverge(t, bad)
	c.write(c.leader(bad.Node()), "second")
	stopsAsDiverged(t, bad)
	delete(c.running, bad.Node())
	for range 5 { // long enough for the others to compare
		c.write(c.leader(), "others go on "+time.Now().String())
	}
	c.agree()
	for _, n := range c.running {
		if n.stopping.Err() != nil {
			t.Errorf("%s has stopped as well", n.Node())
		}
	}
	_ = bad.listener.Close()
	if err := bad.Close(); err != nil {
		t.Error(err)
	}
}

// TestDivergedLeaderStops: the two other nodes agree, so the leader is wrong. One of them gets the record late, and
// until then the other has only as many votes as the leader.
func TestDivergedLeaderStops(t *testing.T) {
	c := newNodes(t, 3, comparesOften)
	c.write(c.leader(), "first")
	bad := c.leader()
	for _, n := range c.running {
		waittest.Until(t, "all have caught up", func() bool { return n.Seq() == 1 })
	}
	c.network.slow(bad.Node(), c.follower().Node(), 150*time.Millisecond)
	diverge(t, bad)
	writeUnlessStopped(t, bad, bad) // this leader skips it, and the others do not
	stopsAsDiverged(t, bad)
	delete(c.running, bad.Node())
	waittest.Until(t, "another node leads", func() (leads bool) {
		for _, n := range c.running {
			if n.stopping.Err() != nil {
				t.Fatalf("%s has stopped as well", n.Node())
			}
			leads = leads || n.IsLeader()
		}
		return leads
	})
	c.write(c.leader(), "others go on")
	c.agree()
	_ = bad.listener.Close()
	if err := bad.Close(); err != nil {
		t.Error(err)
	}
}

// TestATieDoesNotWaitForEver: the third voter answers, but never gets the record. The leader's history continues.
func TestATieDoesNotWaitForEver(t *testing.T) {
	c := newSteadyNodes(t, 3, comparesOften)
	c.write(c.leader(), "first")
	c.agree()
	leader, bad := c.leader(), c.follower()
	for _, n := range c.running {
		if n != leader && n != bad {
			c.network.cut(leader.Node(), n.Node())
		}
	}
	diverge(t, bad)
	writeUnlessStopped(t, leader, bad)

	waittest.Until(t, "the node stops after its patience", func() bool {
		bad.history.settling.Lock()
		defer bad.history.settling.Unlock()
		bad.history.tied.since = bad.history.tied.since.Add(-tiePatience)
		return bad.stopping.Err() != nil
	})
	stopsAsDiverged(t, bad)
	delete(c.running, bad.Node())
	c.end(bad.Node(), bad)
}
