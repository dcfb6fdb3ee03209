package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// cluster has three stores with an in-memory network, for tests that need several nodes and network failures.
type cluster struct {
	t          *testing.T
	dirs       []string
	transports []*raft.InmemTransport
	stores     []*Store
}

const (
	clusterSize    = 3
	clusterSegment = 4 << 10 // raft-wal deletes only complete files
)

func newCluster(t *testing.T, tune func(*raft.Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, stores: make([]*Store, clusterSize)}
	var voters []raft.Server
	for i := range clusterSize {
		_, transport := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint("addr", i)))
		c.transports = append(c.transports, transport)
		c.dirs = append(c.dirs, t.TempDir())
		voters = append(voters, raft.Server{ID: raft.ServerID(name(i)), Address: transport.LocalAddr()})
	}
	for i := range clusterSize {
		c.stores[i] = openStore(t, Config{
			Dir: c.dirs[i], Node: name(i), Cluster: "three", Transport: c.transports[i], Voters: voters, tune: tune,
			segmentBytes: clusterSegment,
		})
	}
	c.connect(0, 1, 2)
	return c
}

// steady makes Raft's timeouts longer than a pause of the machine, so that none causes an election.
func steady(rc *raft.Config) {
	const patience = 10 * time.Second
	rc.HeartbeatTimeout, rc.ElectionTimeout, rc.LeaderLeaseTimeout = patience, patience, patience*9/10
}

// newSteadyCluster returns a cluster whose first leader stays, also if the machine pauses for some seconds.
func newSteadyCluster(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, steady)
	failOn(t, c.stores[0].checkElectionTimer()) // or the first election would wait as long
	return c
}

func name(i int) string { return fmt.Sprint("n", i+1) }

func (c *cluster) connect(nodes ...int) {
	for _, i := range nodes {
		for _, j := range nodes {
			if i != j {
				c.transports[i].Connect(c.transports[j].LocalAddr(), c.transports[j])
			}
		}
	}
}

func (c *cluster) cut(node int) {
	for i, transport := range c.transports {
		if i != node {
			transport.Disconnect(c.transports[node].LocalAddr())
			c.transports[node].Disconnect(transport.LocalAddr())
		}
	}
}

func (c *cluster) leader(not int) (leader int) {
	c.t.Helper()
	waittest.Until(c.t, "there is a leader", func() bool {
		for i, s := range c.stores {
			if i != not && s != nil && s.IsLeader() {
				leader = i
				return true
			}
		}
		return false
	})
	return leader
}

// write writes to the leader, like a client: it repeats the request with the same id as long as the error allows that.
func (c *cluster) write(id string, not int) core.Receipt {
	c.t.Helper()
	var receipt core.Receipt
	waittest.Until(c.t, "the write "+id+" is committed", func() bool {
		var err error
		receipt, err = c.stores[c.leader(not)].Propose(c.t.Context(), writeTxn(id, "x"))
		if err != nil && !core.Retryable(err) {
			c.t.Fatal(err)
		}
		return err == nil
	})
	return receipt
}

func TestClusterAgrees(t *testing.T) {
	c := newSteadyCluster(t)
	for i := range 30 {
		c.write(fmt.Sprint(i), -1)
	}
	leader := c.leader(-1)
	head, err := c.stores[leader].Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range c.stores {
		waittest.Until(t, name(i)+" has caught up", func() bool { return s.Seq() == 30 })
		if got, err := s.Head(t.Context()); err != nil || got != head {
			t.Errorf("%s has %+v, the leader %+v", name(i), got, head)
		}
		if err := s.Verify(t.Context()); err != nil {
			t.Error(err)
		}
		if i == leader {
			continue
		}
		_, err := s.Propose(t.Context(), writeTxn("no", "x"))
		if core.CodeOf(err) != core.CodeNotLeader || s.Leader() != name(leader) {
			t.Errorf("a follower of %q answered %v", s.Leader(), err)
		}
		if stats := s.Stats(); stats.State != "follower" || stats.Seq != 30 {
			t.Errorf("stats %+v", stats)
		}
	}
}

// TestLeaderIsCutOff disconnects the leader while it works.
func TestLeaderIsCutOff(t *testing.T) {
	c := newCluster(t, nil)
	c.write("first", -1)
	old := c.leader(-1)
	s := c.stores[old]
	var runs, ends atomic.Int32
	leading := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		leading <- s.Lead(ctx, func(ctx context.Context) error {
			runs.Add(1)
			<-ctx.Done()
			ends.Add(1)
			return ctx.Err()
		})
	}()
	waittest.Until(t, "the leader's work runs", func() bool { return runs.Load() == 1 })

	c.cut(old)
	// A leader without a majority cannot commit: either the result is unknown, or the leader has already stepped down.
	short, cancelShort := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancelShort()
	_, err := s.Propose(short, writeTxn("lost?", "x"))
	if code := core.CodeOf(err); code != core.CodeTimeout && code != core.CodeNotLeader {
		t.Errorf("the cut-off leader answered %v", err)
	}
	waittest.Until(t, "the leader's work has ended", func() bool { return ends.Load() == 1 && !s.IsLeader() })
	c.write("second", old)

	c.connect(0, 1, 2)
	want := c.write("lost?", -1) // the same request id is committed once, whatever happened before
	for i, s := range c.stores {
		waittest.Until(t, name(i)+" has caught up", func() bool { return s.Seq() >= want.Seq })
		if got, err := s.Get(t.Context(), core.KindService, "lost?", 0); err != nil || got.Seq != want.Seq {
			t.Errorf("%s: %+v, %v", name(i), got, err)
		}
		if err := s.Verify(t.Context()); err != nil {
			t.Error(err)
		}
	}
	cancel()
	if err := <-leading; !errors.Is(err, context.Canceled) {
		t.Errorf("Lead ended with %v", err)
	}
}

// TestFollowerBehindTheLog restarts a node after the others have truncated their logs. The node gets the state file
// instead, verifies it, and continues.
func TestFollowerBehindTheLog(t *testing.T) {
	c := newCluster(t, smallLogs)
	c.write("first", -1)
	down := (c.leader(-1) + 1) % clusterSize
	c.cut(down)
	if err := c.stores[down].Close(); err != nil {
		t.Fatal(err)
	}
	c.stores[down] = nil
	// Each snapshot truncates the log up to the position of the state file. The next snapshot needs more writes.
	last := c.write("0", -1)
	for i := 1; c.stores[c.leader(-1)].Stats().LogFirst <= 20; i++ {
		last = c.write(fmt.Sprint(i), -1)
	}

	_, c.transports[down] = raft.NewInmemTransport(c.transports[down].LocalAddr())
	s := openStore(t, Config{
		Dir: c.dirs[down], Node: name(down), Transport: c.transports[down], tune: smallLogs, segmentBytes: clusterSegment,
	})
	c.stores[down] = s
	c.connect(0, 1, 2)
	waittest.Until(t, "the node has caught up", func() bool { return s.Seq() >= last.Seq })
	if position := s.machine.Position(); position.Installed == 0 {
		t.Fatalf("the node caught up without a snapshot: %+v", position)
	}
	if err := s.Verify(t.Context()); err != nil {
		t.Fatal(err)
	}
	after := c.write("after", -1)
	waittest.Until(t, "the node follows", func() bool { return s.Seq() >= after.Seq })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	_, c.transports[down] = raft.NewInmemTransport(c.transports[down].LocalAddr())
	s = openStore(t, Config{
		Dir: c.dirs[down], Node: name(down), Transport: c.transports[down], tune: smallLogs, segmentBytes: clusterSegment,
	})
	if s.Seq() < after.Seq {
		t.Fatalf("after its restart the node is at %d, it was at %d", s.Seq(), after.Seq)
	}
}

// TestClusterRestore restores a snapshot on the leader. The other nodes get it, too.
func TestClusterRestore(t *testing.T) {
	c := newSteadyCluster(t)
	c.write("first", -1)
	snapshot, _ := takeSnapshot(t, c.stores[c.leader(-1)])
	c.write("second", -1)
	leader := c.stores[c.leader(-1)]
	receipt, err := leader.Restore(t.Context(), bytes.NewReader(snapshot), operator)
	if err != nil {
		t.Fatal(err)
	}
	after := c.write("third", -1)
	if after.Origin != receipt.Origin || after.Seq != receipt.Seq+1 {
		t.Fatalf("after the restore %+v, the write got %+v", receipt, after)
	}
	for i, s := range c.stores {
		waittest.Until(t, name(i)+" has caught up", func() bool {
			return s.Origin() == receipt.Origin && s.Seq() == after.Seq
		})
		if _, err := s.Get(t.Context(), core.KindService, "second", 0); !core.IsNotFound(err) {
			t.Errorf("%s still has what the restore took back: %v", name(i), err)
		}
		if err := s.Verify(t.Context()); err != nil {
			t.Error(err)
		}
	}
	for i, s := range c.stores {
		if s != leader {
			if _, err := s.Restore(t.Context(), bytes.NewReader(snapshot), operator); core.CodeOf(err) != core.CodeNotLeader {
				t.Errorf("%s, a follower, answered %v", name(i), err)
			}
		}
	}
}

// It counts the goroutines of the process, so it runs alone.
func TestHeartbeatsToADeadMemberEnd(t *testing.T) {
	awaitGoroutines := func(function string, want int) {
		t.Helper()
		waittest.Until(t, fmt.Sprint(want, " goroutines run ", function), func() bool {
			var stacks bytes.Buffer
			err := pprof.Lookup("goroutine").WriteTo(&stacks, 2)
			return err == nil && bytes.Count(stacks.Bytes(), []byte(function+"(")) == want
		})
	}
	c := newCluster(t, nil)
	c.write("first", -1)
	dead := (c.leader(-1) + 1) % clusterSize
	c.cut(dead)
	awaitGoroutines("(*returns).await", 1)

	c.write("second", dead) // now the dead member is behind, and is not chosen
	former := c.leader(dead)
	waittest.Until(t, "the third node leads", func() bool {
		err := c.stores[former].raft.LeadershipTransfer().Error()
		return err == nil || !c.stores[former].IsLeader()
	})
	c.write("third", dead)
	awaitGoroutines("(*Raft).heartbeat", 2)

	waittest.Until(t, "the dead member is removed", func() bool {
		return c.stores[c.leader(dead)].Remove(t.Context(), name(dead)) == nil
	})
	awaitGoroutines("(*Raft).heartbeat", 1)
}
