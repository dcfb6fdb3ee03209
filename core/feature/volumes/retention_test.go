package volumes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Snapshots of schedules do not displace those of rollouts, nor the reverse. Those of users stay.
func TestEachKindOfSnapshotHasItsOwnRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		saved := func(name, by, rollout string) {
			c.put(func(tx *state.Tx) {
				s := core.VolumeSnapshot{
					Format: 1, Service: "db", Name: name, Node: "n1", By: by, Rollout: rollout, State: core.VolumeSaved,
					Created: time.Now(), Volumes: []core.VolumeCopy{{Name: "data"}},
				}
				state.VolumeSnapshots.Put(tx, s.ID(), s)
			})
		}
		saved("hand", "local:ann", "")
		saved("r2", "", "db/2")
		saved("s1", "controller", "")
		saved("s2", "controller", "")
		c.is("hand:saved r2:saved s1:removing s2:saved")
		saved("r3", "", "db/3")
		c.is("hand:saved r2:removing r3:saved s1:removing s2:saved")
	})
}
