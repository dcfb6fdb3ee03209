package volumes_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestCopyLeavesAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		report := func(node string, now core.ReplicaState, diskFails bool) {
			c.put(func(tx *state.Tx) {
				replica, _ := state.VolumeReplicas.Get(tx, core.VolumeReplicaID("db", node))
				state.ReportReplica(tx, &replica, now, diskFails, time.Now())
			})
		}

		report("n2", core.ReplicaBehind, false)
		c.wantCopies("n2", "n3")
		report("n2", core.ReplicaBehind, true)
		c.wantCopies("n2", "n3", "n4")
		report("n4", core.ReplicaCurrent, false)
		c.wantCopies("n3", "n4")
	})
}

func TestFailoverTakesAlongTheVolumeThatARolloutAdds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		c.put(func(tx *state.Tx) {
			change(tx, state.Services, "db", func(s *core.Service) { s.Rollouts = 2 })
			state.Rollouts.Put(tx, "db/2", core.Rollout{
				Format: 1, Service: "db", Number: 2, From: 1, To: 2, Phase: core.RolloutProvisioning, Started: time.Now(),
			})
			for name, age := range map[string]time.Duration{"added": 0, "unused": time.Hour} {
				state.Volumes.Put(tx, "db/"+name, core.Volume{
					Format: 1, Service: "db", Name: name, Node: "n1", Number: 1, Created: time.Now().Add(-age),
				})
			}
		})

		c.loseNode(time.Second)
		<-time.After(time.Minute)
		for id, want := range map[string]string{"db/data": "n3", "db/added": "n3", "db/unused": "n1"} {
			vol, _ := state.Volumes.Get(c.state.View(), id)
			if vol.Node != want || vol.Removed != 0 {
				t.Errorf("want it on %s, and nothing removed: %+v", want, vol)
			}
		}
	})
}

func TestFailoverExplainsATimeWithoutALeader(t *testing.T) {
	for leads, isExplained := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			c := newReplicated(t)
			<-time.After(leads)
			c.loseNode(70 * time.Second)
			<-time.After(time.Minute)

			why := c.failover().Awaits
			if !strings.Contains(why, "max_loss") || strings.Contains(why, "power cut") != isExplained {
				t.Errorf("a leader of %s says %q", leads, why)
			}
		})
	}
}

// Each later snapshot is no substitute for the good one: retention keeps that, and a snapshot file takes it.
func TestGoodSnapshotIsNotDisplaced(t *testing.T) {
	for name, alter := range map[string]func(*state.Tx, *core.VolumeSnapshot){
		"undo":           func(_ *state.Tx, s *core.VolumeSnapshot) { s.Purpose = core.PurposeUndo },
		"undo of before": func(_ *state.Tx, s *core.VolumeSnapshot) { s.Reason = core.ReasonBeforeRestore + "x" },
		"abandoned":      func(_ *state.Tx, s *core.VolumeSnapshot) { s.Abandoned = true },
		"another volume": func(_ *state.Tx, s *core.VolumeSnapshot) { s.Volumes = []core.VolumeCopy{{Name: "log"}} },
		"restored over": func(tx *state.Tx, s *core.VolumeSnapshot) {
			s.Purpose = core.PurposeByHand
			state.VolumeRestores.Put(tx, "db", core.VolumeRestore{
				Format: 1, Service: "db", Snapshot: "good", Volumes: []string{"data"}, State: core.VolumeRestored,
				Created: s.Created.Add(time.Second),
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.put(func(tx *state.Tx) {
				s := core.VolumeSnapshot{
					Format: 1, Service: "db", Name: "good", Node: "n1", By: "controller", State: core.VolumeSaved,
					Volumes: []core.VolumeCopy{{Name: "data"}},
				}
				state.VolumeSnapshots.Put(tx, s.ID(), s)
				s.Name, s.Created, s.Taken = "later", time.Now(), time.Now()
				alter(tx, &s)
				state.VolumeSnapshots.Put(tx, s.ID(), s)
			})

			if chosen, _ := state.NewestSnapshotWith(c.state.View(), "db", "data"); chosen.Name != "good" {
				t.Errorf("%s: %q is chosen", name, chosen.Name)
			}
		})
	}
}
