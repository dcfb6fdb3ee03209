package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestForwarding writes and reads through every node.
func TestForwarding(t *testing.T) {
	c := newNodes(t, 3, nil)
	c.write(c.leader(), "first")
	var all sync.WaitGroup
	for _, n := range c.running {
		for w := range 4 {
			all.Go(func() {
				for i := range 25 {
					id := fmt.Sprintf("%s-%d-%d", n.Node(), w, i)
					receipt, err := proposeUntilDecided(t.Context(), n.Store, writeTxn(id, "x"))
					if err != nil {
						t.Error(err)
						return
					}
					if got, err := n.Get(t.Context(), core.KindService, id, 0); err != nil || got.Seq != receipt.Seq {
						t.Errorf("%s does not have its own write %s: %+v, %v", n.Node(), id, got, err)
					}
				}
			})
		}
	}
	all.Wait()
	if head := c.agree(); head.Size != 301 {
		t.Errorf("%d records", head.Size)
	}
	follower := c.follower()
	_, err := proposeUntilDecided(t.Context(), follower.Store, core.Txn{
		Meta: core.Meta{Principal: "p", Verb: "v"},
		Ops:  []core.Op{{Kind: core.KindService, ID: "first", Value: []byte(`"y"`)}},
	})
	e, ok := core.AsError(err)
	if !ok || e.Code != core.CodeConflict || e.Object != "service/first" {
		t.Errorf("a conflict came back as %v", err)
	}
	again, err := proposeUntilDecided(t.Context(), follower.Store, writeTxn("first", "x"))
	if err != nil || !again.Replayed || again.Seq != 1 {
		t.Errorf("a repeated request: %+v, %v", again, err)
	}
}

// TestReadIndex reads on a follower what was just written on another node.
func TestReadIndex(t *testing.T) {
	c := newSteadyNodes(t, 3)
	leader := c.leader()
	follower := c.follower()
	for i := range 20 {
		receipt := c.write(leader, fmt.Sprint(i))
		seq, err := follower.ReadIndex(t.Context())
		if err != nil || seq < receipt.Seq {
			t.Fatalf("read index %d, %v; record %d was committed before", seq, err, receipt.Seq)
		}
		if err := follower.WaitApplied(t.Context(), seq); err != nil {
			t.Fatal(err)
		}
		if _, err := follower.Get(t.Context(), core.KindService, fmt.Sprint(i), 0); err != nil {
			t.Fatal(err)
		}
	}
	// A disconnected node must not claim to know what is committed.
	c.isolate(leader.Node())
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if seq, err := leader.ReadIndex(ctx); err == nil {
		t.Errorf("a leader that is cut off gave the read index %d", seq)
	}
}

// TestMembership adds, promotes, moves, demotes and removes nodes, and transfers the leadership.
func TestMembership(t *testing.T) {
	c := newSteadyNodes(t, 1)
	first := c.leader()
	c.write(first, "before")
	for _, name := range []string{"n2", "n3"} {
		n := c.start(name, false)
		address := c.network.raft[name]
		if err := first.AddNonvoter(t.Context(), name, address); err != nil {
			t.Fatal(err)
		}
		if err := first.AddNonvoter(t.Context(), name, address); err != nil {
			t.Errorf("again: %v", err)
		}
		waittest.Until(t, name+" has caught up", func() bool { return n.Seq() >= first.Seq() })
		if err := first.Promote(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	var members []Member
	waittest.Until(t, "all members answer", func() bool { // each has only a second for that
		var err error
		members, err = first.Members(t.Context())
		if err != nil || len(members) != 3 {
			t.Fatalf("%+v, %v", members, err)
		}
		return !slices.ContainsFunc(members, func(m Member) bool { return m.Progress == nil })
	})
	for _, m := range members {
		if !m.Voter || m.Error != "" || m.Leader != (m.Name == "n1") {
			t.Errorf("%+v", m)
		}
	}
	if err := first.Remove(t.Context(), "n1"); !core.IsConflict(err) {
		t.Errorf("the leader removed itself: %v", err)
	}

	handOver(t, first, "n2")
	second := c.leader("n1")
	if second.Node() != "n2" {
		t.Fatalf("%s leads", second.Node())
	}
	c.write(first, "after the transfer")
	c.isolate("n3")
	if err := second.TransferLeadership(t.Context(), "n3"); core.CodeOf(err) != core.CodeUnavailable {
		t.Errorf("leadership to a disconnected node: %v", err)
	}
	c.network.heal()
	c.write(second, "still led")

	c.stop("n3")
	moved := c.start("n3", true)
	// hashicorp/raft logs the address of a broken pipeline without its lock. A new leader has no pipeline to n3.
	handOver(t, second, "n1")
	leader := c.leader("n2", "n3")
	if err := leader.SetAddress(t.Context(), "n3", c.network.raft["n3"]); err != nil {
		t.Fatal(err)
	}
	last := c.write(leader, "moved")
	waittest.Until(t, "the moved node follows", func() bool { return moved.Seq() >= last.Seq })

	gone := c.follower()
	if err := leader.Demote(t.Context(), gone.Node()); err != nil {
		t.Fatal(err)
	}
	if err := leader.Remove(t.Context(), gone.Node()); err != nil {
		t.Fatal(err)
	}
	c.stop(gone.Node())
	c.write(leader, "two are left")
	if err := leader.Demote(t.Context(), "n9"); !core.IsNotFound(err) {
		t.Errorf("a stranger was demoted: %v", err)
	}
	c.agree()
}

// handOver transfers the leadership. It asks again only if the successor was unavailable, as after a pause.
func handOver(t *testing.T, from *node, to string) {
	t.Helper()
	waittest.For(t, from.Node()+" hands over to "+to, func() error {
		err := from.TransferLeadership(t.Context(), to)
		if err != nil && core.CodeOf(err) != core.CodeUnavailable {
			t.Fatal(err)
		}
		return err
	})
}
