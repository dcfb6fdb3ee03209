package raftstore

import (
	"testing"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Only a port that refuses connections shows that a leader has ended. One that is silent may be busy.
func TestOnlyARefusalMeansThatTheLeaderIsGone(t *testing.T) {
	c := newSteadyNodes(t, 3)
	c.write(c.leader(), "first")
	for _, n := range c.running { // from now on no follower forgets its leader
		patient := n.raft.ReloadableConfig()
		patient.HeartbeatTimeout, patient.ElectionTimeout = time.Hour, time.Hour
		if err := n.raft.ReloadConfig(patient); err != nil {
			t.Fatal(err)
		}
	}
	follower := c.follower()
	leader := follower.Leader()
	if follower.isLeaderGone() {
		t.Error("a leader that answers is gone")
	}
	turns := map[time.Duration]bool{}
	for name, n := range c.running {
		if name != leader {
			waittest.Until(t, name+" knows the leader", func() bool { return n.Leader() == leader })
			turns[n.turnToStand()] = true
		}
	}
	if len(turns) != 2 || !turns[0] {
		t.Errorf("two followers would stand after %v", turns)
	}
	c.isolate(leader)
	if follower.isLeaderGone() {
		t.Error("a leader that is silent is gone")
	}
	c.stop(leader)
	c.network.heal()
	waittest.Until(t, "a leader that has ended is gone", follower.isLeaderGone)
}
