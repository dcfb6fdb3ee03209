package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// fork gives one voter records that the two others lack: one was off, and the other returns with its old disk.
type fork struct {
	*nodes
	alone  string   // has the records
	others []string // have continued without them
	common uint64
	head   core.TreeHead // of alone
	term   uint64        // of its last entry
}

// newFork leaves all nodes stopped. The side of the lost records has the given number of elections.
func newFork(t *testing.T, elections int, lose func(*nodes), tune func(*Config)) *fork {
	c := newNodes(t, 3, tune)
	f := &fork{nodes: c, alone: c.names[0], others: c.names[1:]}
	c.write(c.leader(), "shared")
	f.common = c.agree().Size

	reverted, off := f.others[0], f.others[1]
	c.stop(off)
	c.stop(reverted)
	oldDisk := t.TempDir()
	if err := os.CopyFS(oldDisk, os.DirFS(c.dirs[reverted])); err != nil {
		t.Fatal(err)
	}

	for range elections {
		c.stop(f.alone)
		c.start(f.alone, false)
		c.start(reverted, false)
		f.await(c.leader())
		c.stop(reverted)
	}
	c.start(reverted, false)
	lose(c)
	f.head = c.agree()
	f.term = c.running[f.alone].raft.CurrentTerm()
	c.stop(f.alone)
	c.stop(reverted)
	c.dirs[reverted] = oldDisk
	return f
}

func (f *fork) await(n *node) {
	waittest.For(f.t, "a linearizable read", func() error {
		_, err := n.ReadIndex(f.t.Context())
		return err
	})
}

func writes(prefix string, count int) func(*nodes) {
	return func(c *nodes) {
		for i := range count {
			c.write(c.leader(), fmt.Sprint(prefix, i))
		}
	}
}

// returns starts the node with the lost records, and waits until it stops.
func (f *fork) returns() core.Fork {
	t := f.t
	t.Helper()
	n := f.start(f.alone, false)
	waittest.Until(t, "the forked node stops", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := n.ReadIndex(ctx); err == nil {
			t.Fatal("a forked node has made a linearizable read")
		}
		return n.stopping.Err() != nil
	})

	var forked *ForkError
	if err := <-n.Failed(); !errors.As(err, &forked) || forked.Fork.Common != f.common {
		t.Fatalf("it has stopped with %v, want a fork after record %d", err, f.common)
	}
	if head, err := n.HeadAt(t.Context(), f.head.Size); err != nil || head != f.head {
		t.Errorf("it has %+v, %v, and had %+v", head, err, f.head)
	}
	f.stop(f.alone)
	return forked.Fork
}

func TestForkedVoterStops(t *testing.T) {
	for name, c := range map[string]struct{ elections, lost, others int }{
		"longer log":   {0, 5, 2},
		"shorter log":  {0, 2, 8},
		"idle cluster": {0, 3, 0},
		"higher term":  {2, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFork(t, c.elections, writes("lost", c.lost), comparesOften)
			for _, name := range f.others {
				f.start(name, false)
			}
			writes("kept", c.others)(f.nodes)
			kept := f.agree()

			// Idle voters have nothing that contradicts it. If it won an election, they would rightly take its records.
			if c.others == 0 {
				f.tune = func(config *Config) { comparesOften(config); config.Heartbeat = time.Hour }
			}
			if fork := f.returns(); len(fork.Lost) < c.lost {
				t.Errorf("%d records are lost, and it lists %+v", c.lost, fork.Lost)
			}
			var forked *ForkError
			if _, err := Open(t.Context(), Config{Dir: f.dirs[f.alone], Node: f.alone}); !errors.As(err, &forked) {
				t.Errorf("the next start: %v", err)
			}

			// Without its store, it follows the others, which have lost nothing.
			f.tune = comparesOften
			f.write(f.leader(), "later")
			f.dirs[f.alone] = t.TempDir()
			n := f.start(f.alone, false)
			f.agree()
			if head, err := n.HeadAt(t.Context(), kept.Size); err != nil || head != kept {
				t.Errorf("it has %+v, %v, want %+v", head, err, kept)
			}
		})
	}
}

// A voter with a higher term and fewer records can win an election. It must not take the records from the others.
func TestLeaderWithoutTheRecordsOfItsVotersStops(t *testing.T) {
	t.Parallel()
	f := newFork(t, 2, func(*nodes) {}, comparesOften)
	for _, name := range f.others {
		f.start(name, false)
	}
	writes("kept", 3)(f.nodes)
	kept := f.agree()

	// If it loses the election, it has nothing that the others lack, and follows them.
	n := f.start(f.alone, false)
	waittest.Until(t, "it stops or follows", func() bool { return n.stopping.Err() != nil || n.Seq() == kept.Size })
	if n.stopping.Err() != nil {
		f.stop(f.alone)
	}
	f.write(f.leader(), "later")
	f.agree()
	if head, err := f.leader().HeadAt(t.Context(), kept.Size); err != nil || head != kept {
		t.Errorf("the cluster has %+v, %v, and had %+v", head, err, kept)
	}
}

// Both sides can reach the same term. Then Raft takes the shorter log for the beginning of the longer one, and no voter
// refuses an entry of a forked leader. It must stop before it acts, and not only at the next regular comparison.
func TestForkedLeaderOfTheSameTermStops(t *testing.T) {
	t.Parallel()
	var f *fork
	var kept core.TreeHead
	waittest.Until(t, "both sides have had the same number of elections", func() bool {
		f = newFork(t, 0, writes("lost", 9), func(c *Config) { c.watchEvery = time.Hour })
		for _, name := range f.others {
			f.start(name, false)
		}
		writes("kept", 2)(f.nodes)
		kept = f.agree()
		return f.leader().raft.CurrentTerm() == f.term
	})

	// Without each other, they can only elect the forked node.
	b, c := f.running[f.others[0]], f.running[f.others[1]]
	f.network.cut(b.Node(), c.Node())
	f.network.cut(c.Node(), b.Node())
	waittest.Until(t, "they have no leader", func() bool { return b.Leader() == "" && c.Leader() == "" })
	f.returns()

	f.network.heal()
	f.write(f.leader(), "later")
	f.agree()
	if head, err := f.leader().HeadAt(t.Context(), kept.Size); err != nil || head != kept {
		t.Errorf("the cluster has %+v, %v, and had %+v", head, err, kept)
	}
}

// The leader has cut its log, so it sends its state. That must not replace the last copy of the lost records.
func TestStateOfTheLeaderDoesNotReplaceAFork(t *testing.T) {
	t.Parallel()
	f := newFork(t, 0, writes("lost", 3), func(c *Config) { c.watchEvery = time.Hour })
	for _, name := range f.others {
		f.start(name, false)
	}
	writes("kept", 8)(f.nodes)
	leader := f.leader()
	if err := leader.machine.Flush(); err != nil {
		t.Fatal(err)
	}
	_, state, err := leader.adapter.openState()
	if err != nil {
		t.Fatal(err)
	}

	f.isolate(f.alone)
	n := f.start(f.alone, false)
	into := &sink{adapter: n.adapter, index: 1000, term: 9}
	if _, err := io.Copy(into, state); err != nil {
		t.Fatal(err)
	}
	if err := into.Close(); core.CodeOf(err) != core.CodeCorrupt {
		t.Errorf("the state is received with %v", err)
	}
}
