package members

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A dead voter is removed automatically only if the others have a quorum without it, and not if it is the third of
// three.
func TestDeadVoters(t *testing.T) {
	tests := []struct {
		name       string
		voters     int
		down       []string
		after      time.Duration
		wantVoters int
	}{
		{"too early", 4, []string{"n4"}, time.Minute, 4},
		{"one of four", 4, []string{"n4"}, 2 * time.Hour, 3},
		{"one of three stays", 3, []string{"n3"}, 2 * time.Hour, 3},
		{"two of five", 5, []string{"n4", "n5"}, 2 * time.Hour, 3},
		{"three of five: those who remain are too few", 5, []string{"n3", "n4", "n5"}, 2 * time.Hour, 5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t, 0)
			for i := 2; i <= tt.voters; i++ {
				w.voter(fmt.Sprint("n", i))
			}
			for _, name := range tt.down {
				w.down(name)
			}
			w.pass(tt.after)
			w.rounds(6)
			got := w.voters()
			if len(got) != tt.wantVoters {
				t.Fatalf("voters %v, want %d", got, tt.wantVoters)
			}
			for _, name := range tt.down {
				m, _ := state.Members.Get(w.state.View(), name)
				out := !slices.Contains(got, name)
				if out != (m.State == core.MemberRemoved) || out != m.Certificates[0].Revoked {
					t.Errorf("%s: %+v", name, m)
				}
			}
		})
	}
}

// Removing a node lets what must not run twice begin elsewhere: the loop leaves that to an operator.
func TestDeadVoterMayRunASingle(t *testing.T) {
	for name, c := range map[string]struct {
		inst  core.Instance
		phase core.InstancePhase
		stays bool
	}{
		"it must run once":           {core.Instance{Revision: 1}, core.InstanceRunning, true},
		"nothing is left of it":      {core.Instance{Revision: 1}, core.InstanceGone, false},
		"it has not begun":           {core.Instance{Revision: 1, Waits: true}, core.InstancePlaced, false},
		"a task has run there":       {core.Instance{Revision: 1, Run: "db/backup/1"}, core.InstanceFailed, false},
		"the next revision waits":    {core.Instance{Revision: 2}, core.InstanceRunning, true},
		"of a service with replicas": {core.Instance{Revision: 3}, core.InstanceRunning, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 0)
			for _, node := range []string{"n2", "n3", "n4"} {
				w.voter(node)
			}
			w.put(func(tx *state.Tx) {
				c.inst.Format, c.inst.ID, c.inst.Node, c.inst.Service = core.Format, "db-1", "n4", "db"
				if c.inst.Revision == 3 {
					c.inst.Service = "web"
				}
				state.Revisions.Put(tx, "db/1", core.Revision{
					Format: core.Format, Service: "db", Number: 1, Spec: core.Spec{Single: true},
				})
				state.Services.Put(tx, "db", core.Service{Format: core.Format, Name: "db", Count: 1, Rollouts: 1})
				state.Rollouts.Put(tx, "db/1", core.Rollout{
					Format: core.Format, Service: "db", Number: 1, Recreate: true, Phase: core.RolloutVerifying,
				})
				state.Instances.Put(tx, "db-1", c.inst)
				state.InstanceStatuses.Put(tx, "db-1", core.InstanceStatus{
					Format: core.Format, ID: "db-1", Service: c.inst.Service, Node: "n4", Phase: c.phase,
				})
			})
			w.down("n4")
			w.pass(2 * time.Hour)
			w.rounds(6)
			if stays := slices.Contains(w.voters(), "n4"); stays != c.stays {
				t.Errorf("the node stays: %t, want %t", stays, c.stays)
			}
		})
	}
}

// The level of stored formats is raised when the last member can read it, and not before.
func TestLevelIsRaisedByTheLast(t *testing.T) {
	w := newWorld(t, 1)
	w.voter("n2")
	w.loop.Level = 2 // this node has been upgraded
	says := func(name string, level int) {
		w.put(func(tx *state.Tx) {
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Level: level})
		})
	}
	level := func() int {
		w.rounds(1)
		c, _ := state.Clusters.Get(w.state.View(), core.ClusterObject)
		return c.Level
	}
	says("n1", 2)
	if got := level(); got != 1 {
		t.Errorf("level %d before n2 has reported its own", got)
	}
	says("n2", 1)
	if got := level(); got != 1 {
		t.Errorf("level %d while n2 reads 1", got)
	}
	says("n2", 2)
	if got := level(); got != 2 {
		t.Errorf("level %d when all read 2", got)
	}
}

// Obsolete objects are deleted: expired certificates, removed members without certificates, and tokens.
func TestPrune(t *testing.T) {
	w := newWorld(t, 0)
	w.voter("n2")
	w.voter("n3")
	if _, err := w.cluster.Remove(t.Context(), core.Meta{Principal: "test"}, "n2",
		false); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("a node that lives was removed: %v", err)
	}
	if _, err := w.cluster.Remove(t.Context(), core.Meta{Principal: "test"}, "n2", true); err != nil {
		t.Fatal(err)
	}
	if _, err := w.cluster.CreateToken(t.Context(), core.Meta{Principal: "test"},
		core.JoinTokenRequest{Expires: core.Duration(time.Minute)}); err != nil {
		t.Fatal(err)
	}
	w.rounds(3)
	if m, _ := state.Members.Get(w.state.View(), "n2"); m.State != core.MemberRemoved {
		t.Fatalf("member %+v", m)
	}
	w.pass(100 * 24 * time.Hour)
	w.rounds(1)
	if _, there := state.Members.Get(w.state.View(), "n2"); there {
		t.Error("a removed member whose certificates have expired is still there")
	}
	if m, there := state.Members.Get(w.state.View(), "n3"); !there || len(m.Certificates) != 0 {
		t.Errorf("an active member: %+v", m)
	}
	if len(w.cluster.Tokens()) != 0 {
		t.Errorf("tokens %v", w.cluster.Tokens())
	}
}
