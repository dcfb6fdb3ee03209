package raftstore

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// impatient lets a leader give way after a second, and never lets a store fail because of its disk.
func impatient(config *Config) {
	config.standstill = time.Second
	config.DiskStall = time.Hour
}

// hangLog makes each write to the log of a node hang, until the result is called or the test ends.
func hangLog(t *testing.T, n *node) (thaw func()) {
	n.log.meta.mu.Lock()
	thaw = sync.OnceFunc(n.log.meta.mu.Unlock)
	t.Cleanup(thaw)
	return thaw
}

// keepBusy gives a leader work that it cannot commit.
func keepBusy(t *testing.T, leader *node, value string) {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go func() { _, _ = leader.Propose(ctx, writeTxn("stuck", value)) }()
}

// A failure begins to shut Raft down. Close must wait for that, or Raft would read closed files, and panic.
func TestEachShutdownWaitsForRaft(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1, nil)
	n := c.leader()
	before, _ := n.log.LastIndex() // it never fails
	thaw := hangLog(t, n)
	keepBusy(t, n, "x")
	waittest.Until(t, "Raft hangs in a write", func() bool {
		last, _ := n.log.LastIndex()
		return last > before
	})
	n.fail(errors.New("the test has stopped it"))
	waittest.Until(t, "the first shutdown has begun", func() bool { return n.raft.State() == raft.Shutdown })

	ended := make(chan error, 1)
	go func() { ended <- n.shutdownRaft() }()
	select {
	case err := <-ended:
		t.Fatalf("the second shutdown has ended with %v, while Raft still writes", err)
	case <-time.After(200 * time.Millisecond): // a slow machine can only hide the fault
	}

	thaw()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestLeaderThatCannotCommitGivesWay(t *testing.T) {
	t.Parallel()
	faults := map[string]func(*testing.T, *nodes, *node) (heal func()){
		"its log hangs in a write": func(t *testing.T, _ *nodes, leader *node) func() {
			thaw := hangLog(t, leader)
			keepBusy(t, leader, "x")
			return thaw
		},
		"its log hangs in the barrier of a fence": func(t *testing.T, _ *nodes, leader *node) func() {
			thaw := hangLog(t, leader)
			go func() { _, _ = leader.ReadIndex(t.Context()) }()
			return thaw
		},
		"its large messages are dropped": func(t *testing.T, c *nodes, leader *node) func() {
			c.network.dropLarge(leader.Node(), 1000)
			keepBusy(t, leader, strings.Repeat("x", 2000))
			return c.network.heal
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newNodes(t, 3, impatient)
			before := c.write(c.leader(), "before")
			old := c.leader()

			heal := fault(t, c, old)
			after := c.write(c.leader(old.Node()), "after")
			waittest.Until(t, "the old leader has ended its term", func() bool { return !old.IsLeader() })

			heal()
			if head := c.agree(); after.Seq <= before.Seq || head.Size < after.Seq {
				t.Errorf("the receipts are %d and %d, and the log has %d records", before.Seq, after.Seq, head.Size)
			}
		})
	}
}

// Without a majority of other voters, no election could succeed.
func TestLeaderStaysIfNoOtherCanLead(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 3, impatient)
	c.write(c.leader(), "before")
	c.agree()
	waittest.Until(t, "two followers could elect a leader", func() bool { return c.leader().canOthersLead(t.Context()) })

	c.stop(c.follower().Node())
	if c.leader().canOthersLead(t.Context()) {
		t.Error("one of three voters could elect a leader")
	}
}

// If the others elect no leader, Raft never ends the term, and the node must begin to accept writes again by itself.
func TestLeaderReturnsIfNoOtherWasElected(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 3, impatient)
	c.write(c.leader(), "before")
	leader := c.leader()
	for _, n := range c.running {
		patient := n.raft.ReloadableConfig()
		patient.HeartbeatTimeout, patient.ElectionTimeout = time.Minute, time.Minute
		if n == leader {
			continue
		}
		if err := n.raft.ReloadConfig(patient); err != nil {
			t.Fatal(err)
		}
	}

	thaw := hangLog(t, leader)
	keepBusy(t, leader, "x")
	waittest.Until(t, "the leader gives way", func() bool { return !leader.IsLeader() })
	waittest.Until(t, "it sends requests again", func() bool { return leader.mute.check() == nil })
	resumed := time.Now()
	waittest.Until(t, "the followers hear it", func() bool {
		for _, n := range c.running {
			if n != leader && n.raft.LastContact().Before(resumed) {
				return false
			}
		}
		return true
	})

	thaw()
	c.write(leader, "after")
}
