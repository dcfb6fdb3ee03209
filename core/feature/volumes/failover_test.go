package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// newReplicated gives the volume of db current copies on two of three other nodes, and failover = "auto".
func newReplicated(t *testing.T) *cluster {
	c := newCluster(t)
	c.put(func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			state.Nodes.Put(tx, name, core.Node{Format: 1, Name: name, Transfers: true, Targets: []core.Target{
				{Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true},
			}})
		}
		change(tx, state.Revisions, "db/1", func(r *core.Revision) {
			r.Spec.Compute.Driver = "process"
			r.Spec.Volumes = []core.VolumeSpec{{Name: "data", Path: "data", Copies: 3, Failover: core.FailoverAuto}}
		})
		change(tx, state.InstanceStatuses, "db-a", func(s *core.InstanceStatus) { s.Guarded = true })
		state.Volumes.Put(tx, "db/data", core.Volume{Format: 1, Service: "db", Name: "data", Node: "n1", Number: 1})
	})
	c.fillCopies()
	c.wantCopies("n2", "n3")
	return c
}

func change[T any](tx *state.Tx, table state.Table[T], id string, do func(*T)) {
	object, _ := table.Get(tx, id)
	do(&object)
	table.Put(tx, id, object)
}

func (c *cluster) fillCopies() {
	c.put(func(tx *state.Tx) {
		for _, replica := range state.VolumeReplicas.All(tx) {
			state.ReportReplica(tx, &replica, core.ReplicaCurrent, false, time.Now())
		}
	})
}

func (c *cluster) wantCopies(want ...string) {
	c.t.Helper()
	var got []string
	for _, r := range state.VolumeReplicas.All(c.state.View()) {
		got = append(got, r.Node)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("the copies are on %v, want %v", got, want)
	}
}

func (c *cluster) nodeIs(node string, how core.NodeState) {
	c.put(func(tx *state.Tx) {
		state.NodeStatuses.Put(tx, node, core.NodeStatus{Format: 1, Node: node, State: how, Since: time.Now()})
	})
}

func (c *cluster) failover() core.VolumeMove {
	move, _ := state.VolumeMoves.Get(c.state.View(), "db")
	return move
}

// loseNode makes n1 silent. n3 reports a copy of some age, and n2 an older one.
func (c *cluster) loseNode(age time.Duration) {
	c.nodeIs("n1", core.NodeUnreachable)
	c.put(func(tx *state.Tx) {
		for node, age := range map[string]time.Duration{"n2": age + time.Second, "n3": age} {
			name := c.failover().Name
			state.VolumeStatuses.Put(tx, core.VolumeStatusID(node, "db", name), core.VolumeStatus{
				Format: 1, Node: node, Service: "db", Job: name, State: core.VolumeSaved,
				At: time.Now(), Taken: time.Now().Add(-age),
			})
		}
	})
}

func TestFailoverWaitsForTheFence(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(c *cluster) // 20 s after the first record
		switchAt  time.Duration
	}{
		"one leader":   {func(*cluster) {}, 25 * time.Second},
		"a new leader": {(*cluster).lead, 45 * time.Second},
		"a new record": {func(c *cluster) { c.nodeIs("n1", core.NodeReady); c.loseNode(time.Second) }, 46 * time.Second},
		"instard is away": {func(c *cluster) {
			c.put(func(tx *state.Tx) {
				change(tx, state.Nodes, "n1", func(n *core.Node) { n.Away = time.Now() })
				change(tx, state.VolumeMoves, "db", func(m *core.VolumeMove) {
					m.To, m.Failover = "n3", new(*m.Failover)
					m.Failover.Confirmed = true
				})
			})
			c.put(func(tx *state.Tx) { state.Nodes.Delete(tx, "n1") }) // its removal shortens nothing
		}, 125 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newReplicated(t)
				began := time.Now()
				c.loseNode(5 * time.Second)
				<-time.After(time.Until(began.Add(20 * time.Second)))
				test.meanwhile(c)
				<-time.After(time.Hour)
				move, view := c.failover(), c.state.View()
				if move.State != core.VolumeMoved || move.Ended.Sub(began).Truncate(time.Second) != test.switchAt {
					t.Fatalf("%s after %s: %+v", move.State, move.Ended.Sub(began), move)
				}
				vol, _ := state.Volumes.Get(view, "db/data")
				if vol.Node != "n3" || vol.Removed != 0 || !state.VolumesAtRest(view, "db") || state.HasVolumeJob(view, "db") {
					t.Errorf("the service cannot start from the newest copy, or the old data is deleted: %+v", vol)
				}
				c.wantCopies("n2", "n4")
			})
		})
	}
}

func TestFailoverNeedsAnOperator(t *testing.T) {
	node := func(do func(*core.Node)) func(*state.Tx) {
		return func(tx *state.Tx) { change(tx, state.Nodes, "n1", do) }
	}
	for why, test := range map[string]struct {
		age    time.Duration
		before func(*state.Tx)
	}{
		"up to 1m1s of writes": {time.Minute, func(*state.Tx) {}},
		"up to 2m6s of writes": {5 * time.Second, node(func(n *core.Node) { n.Away = time.Now() })},
		"shut down in order":   {0, node(func(n *core.Node) { n.Shutdown = &core.Shutdown{Ended: time.Now()} })},
		"without a guard": {0, func(tx *state.Tx) {
			change(tx, state.InstanceStatuses, "db-a", func(s *core.InstanceStatus) { s.Guarded = false })
		}},
		"before the restore": {5 * time.Second, func(tx *state.Tx) {
			state.VolumeRestores.Put(tx, "db", core.VolumeRestore{
				Format: 1, Service: "db", State: core.VolumeRestored, Ended: time.Now(),
			})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newReplicated(t)
			c.put(test.before)
			c.loseNode(test.age)
			<-time.After(5 * time.Minute)
			move, seq := c.failover(), c.state.View().Seq()
			<-time.After(time.Hour)
			if move.State != core.VolumeFencing || !strings.Contains(move.Awaits, why) || c.state.View().Seq() != seq {
				t.Errorf("want %q and a log that rests, got %+v", why, move)
			}
		})
	}
}

func TestCancelledFailoverStaysBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		c.loseNode(0)
		c.put(func(tx *state.Tx) {
			change(tx, state.VolumeMoves, "db", func(m *core.VolumeMove) { m.State, m.Cancelled = core.VolumeFailed, true })
		})
		c.nodeIs("n1", core.NodeDown)
		if !c.failover().Cancelled {
			t.Errorf("it has begun again: %+v", c.failover())
		}
		c.nodeIs("n1", core.NodeReady)
		c.loseNode(0)
		if c.failover().State != core.VolumeFencing {
			t.Errorf("the next outage has none: %+v", c.failover())
		}
	})
}

func TestCopiesAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		c.nodeIs("n2", core.NodeUnreachable)
		c.wantCopies("n2", "n3")
		c.nodeIs("n2", core.NodeDown)
		c.wantCopies("n2", "n3", "n4")
		c.fillCopies()
		c.wantCopies("n3", "n4")
		c.nodeIs("n1", core.NodeDown)
		c.put(func(tx *state.Tx) { state.Services.Delete(tx, "db") })
		c.wantCopies("n3", "n4") // they may be all that is left
		c.nodeIs("n1", core.NodeReady)
		c.wantCopies()
	})
}

// breakDisks makes some nodes report the disk of db, and the others none.
func (c *cluster) breakDisks(nodes ...string) {
	c.put(func(tx *state.Tx) {
		for name, node := range state.Nodes.All(tx) {
			switch {
			case !slices.Contains(nodes, name):
				node.BadDisks = nil
			case node.BadDisks == nil:
				node.BadDisks = []core.BadDisk{{Fault: core.DiskHangs, Since: time.Now(), Volumes: []string{"db/data"}}}
			}
			state.Nodes.Put(tx, name, node)
		}
	})
}

// reportCopy answers a failover with the copy on n2.
func (c *cluster) reportCopy() {
	c.put(func(tx *state.Tx) {
		name := c.failover().Name
		state.VolumeStatuses.Put(tx, core.VolumeStatusID("n2", "db", name), core.VolumeStatus{
			Format: 1, Node: "n2", Service: "db", Job: name, State: core.VolumeSaved,
			At: time.Now(), Taken: time.Now().Add(-30 * time.Second),
		})
	})
}

func TestFailoverFromABadDisk(t *testing.T) {
	setStatus := func(c *cluster, do func(*core.InstanceStatus)) {
		c.put(func(tx *state.Tx) { change(tx, state.InstanceStatuses, "db-a", do) })
	}
	unguard := func(c *cluster) { setStatus(c, func(s *core.InstanceStatus) { s.Guarded = false }) }
	confirm := func(c *cluster) {
		c.put(func(tx *state.Tx) {
			change(tx, state.VolumeMoves, "db", func(m *core.VolumeMove) {
				m.To, m.Failover = "n2", new(*m.Failover)
				m.Failover.Confirmed = true
			})
		})
	}
	for name, test := range map[string]struct {
		meanwhile func(c *cluster) // 10 s after the first record
		want      core.VolumeState
		after     time.Duration
	}{
		"it stays bad":       {func(*cluster) {}, core.VolumeMoved, 25 * time.Second},
		"instard ends, too":  {func(c *cluster) { c.nodeIs("n1", core.NodeUnreachable) }, core.VolumeMoved, 25 * time.Second},
		"it recovers":        {func(c *cluster) { c.breakDisks() }, core.VolumeFailed, 10 * time.Second},
		"no guard":           {unguard, core.VolumeFencing, 0},
		"no guard, operator": {func(c *cluster) { unguard(c); confirm(c) }, core.VolumeFencing, 0},
		"no guard, operator, killed": {func(c *cluster) {
			unguard(c)
			confirm(c)
			setStatus(c, func(s *core.InstanceStatus) { s.Killed = true })
		}, core.VolumeMoved, 12 * time.Second}, // each record takes a second
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newReplicated(t)
				began := time.Now()
				c.breakDisks("n1")
				c.reportCopy()
				<-time.After(time.Until(began.Add(10 * time.Second)))
				test.meanwhile(c)
				<-time.After(time.Hour)

				move := c.failover()
				if move.State != test.want || max(0, move.Ended.Sub(began)).Truncate(time.Second) != test.after {
					t.Errorf("%s after %s: %+v", move.State, move.Ended.Sub(began), move)
				}
			})
		})
	}
}

func TestNoFailoverAmongBadDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		c.breakDisks("n1", "n2", "n3", "n4")
		c.wantCopies("n2", "n3")
		if move := c.failover(); move.Failover != nil {
			t.Errorf("a failover would only kill the instance: %+v", move)
		}

		c.breakDisks("n2")
		c.fillCopies()
		c.wantCopies("n3", "n4")
	})
}

func TestCancelledFailoverFromABadDiskStaysBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		c.breakDisks("n1")
		c.put(func(tx *state.Tx) {
			change(tx, state.VolumeMoves, "db", func(m *core.VolumeMove) { m.State, m.Cancelled = core.VolumeFailed, true })
		})
		<-time.After(time.Hour)
		if !c.failover().Cancelled {
			t.Errorf("it has begun again: %+v", c.failover())
		}

		c.breakDisks()
		c.breakDisks("n1")
		if c.failover().State != core.VolumeFencing {
			t.Errorf("the next fault has none: %+v", c.failover())
		}
	})
}
