package features_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
)

// start makes the next heartbeats of some nodes come from a new instard.
func (b *beats) start(nodes ...string) {
	b.set(func() {
		for _, n := range nodes {
			b.last[n] = heartbeat.Beat{Node: n, Seq: 1 << 62, Settled: true, Started: time.Now()}
		}
	})
}

// interrupt lets nodes be silent for a time, and answer for 6 s.
func (c *cluster) interrupt(length time.Duration, nodes ...string) {
	c.beats.away(nodes...)
	c.after(length)
	c.beats.heard(nodes...)
	c.after(6 * time.Second)
}

func (c *cluster) wantFlapping(want bool) {
	c.t.Helper()
	if s, _ := state.NodeStatuses.Get(c.state.View(), "n2"); s.Flapping != want {
		c.t.Fatalf("n2 has the status %+v", s)
	}
}

func withStartedNodes(t *testing.T, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, false, "n1", "n2", "n3")
		c.beats.start("n1", "n2", "n3")
		c.after(time.Minute)
		test(c)
	})
}

func TestFlappingNodeStaysAwayUntilItIsSteady(t *testing.T) {
	withStartedNodes(t, func(c *cluster) {
		c.interrupt(16*time.Second, "n2")
		c.want("n2", core.NodeReady)
		c.interrupt(16*time.Second, "n2")
		c.want("n2", core.NodeUnreachable)
		c.wantFlapping(true)

		c.lead()
		c.interrupt(16*time.Second, "n2")
		c.want("n2", core.NodeDown)
		records := c.store.Seq()
		c.after(50 * time.Second)
		if c.store.Seq() != records {
			t.Error("the leader has written while nothing happened")
		}

		c.after(5 * time.Second)
		c.want("n2", core.NodeReady)
		c.wantFlapping(false)
	})
}

func TestFlappingNodeThatDiesIsOnlyDown(t *testing.T) {
	withStartedNodes(t, func(c *cluster) {
		c.interrupt(16*time.Second, "n2")
		c.beats.away("n2")
		c.after(30 * time.Second)
		c.wantFlapping(true)
		c.after(time.Minute)
		c.want("n2", core.NodeDown)
		c.wantFlapping(false)
	})
}

func TestGapsThatAreNotFlapping(t *testing.T) {
	cases := map[string]func(*cluster){
		"three restarts": func(c *cluster) {
			for range 3 {
				c.beats.away("n2")
				c.after(16 * time.Second)
				c.beats.start("n2")
				c.interrupt(0, "n2")
			}
		},
		"outages of most nodes": func(c *cluster) {
			for range 3 {
				c.interrupt(16*time.Second, "n2", "n3")
			}
		},
		"a long outage and a hiccup": func(c *cluster) {
			c.interrupt(50*time.Second, "n2")
			c.interrupt(5*time.Second, "n2")
		},
		"outages that are minutes apart": func(c *cluster) {
			c.interrupt(16*time.Second, "n2")
			c.after(2 * time.Minute)
			c.interrupt(16*time.Second, "n2")
		},
	}
	for name, gaps := range cases {
		t.Run(name, func(t *testing.T) {
			withStartedNodes(t, func(c *cluster) {
				gaps(c)
				c.want("n2", core.NodeReady)
			})
		})
	}
}
