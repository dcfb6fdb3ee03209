package state_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// The volume db/data was on n1, which is gone. A backup has its data of 10:00.
func TestAdviceLeadsToTheNewestData(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 3, 1, hour, 0, 0, 0, time.UTC) }
	const failover, backup, snapshot = "volume failover db", "backup restore db", "volume restore db s"
	for name, c := range map[string]struct {
		copyOn, snapshotOn string // n3 is down
		copied, taken      int    // hours; a copy of 0 has an unknown age
		isAside, isEmpty   bool
		best, names        string
	}{
		"only a backup":           {best: backup},
		"a newer copy":            {copyOn: "n2", copied: 11, best: failover},
		"an older copy":           {copyOn: "n2", copied: 9, best: backup},
		"a copy of unknown age":   {copyOn: "n2", best: failover, names: "the backup"},
		"an empty copy":           {copyOn: "n2", isEmpty: true, best: backup},
		"a copy that is down":     {copyOn: "n3", best: backup, names: "the copy on n3 (of unknown age), but"},
		"a newer snapshot":        {snapshotOn: "n2", taken: 11, best: snapshot},
		"an older snapshot":       {snapshotOn: "n2", taken: 9, best: backup},
		"a lost snapshot":         {snapshotOn: "n1", taken: 11, best: backup},
		"a snapshot that is down": {snapshotOn: "n3", taken: 11, best: backup, names: "snapshot s on n3"},
		"data that is set aside":  {snapshotOn: "n2", taken: 11, isAside: true, best: backup, names: "snapshot s on n2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := state.New(coretest.NewStore())
			go func() { _ = s.Run(t.Context()) }() // ends with the test
			_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
				putLostVolume(tx, at(10))
				if c.copyOn != "" {
					r := core.VolumeReplica{
						Format: 1, Service: "db", Node: c.copyOn, State: core.ReplicaBehind,
						Volumes: []core.VolumeName{{Service: "db", Name: "data", Number: 1}},
					}
					if c.isEmpty {
						r.State = core.ReplicaEmpty
					}
					state.VolumeReplicas.Put(tx, r.ID(), r)
				}
				if c.snapshotOn != "" {
					state.VolumeSnapshots.Put(tx, "db/s", core.VolumeSnapshot{
						Format: 1, Service: "db", Name: "s", Node: c.snapshotOn, State: core.VolumeSaved, Taken: at(c.taken),
						Abandoned: c.isAside, Volumes: []core.VolumeCopy{{Name: "data"}},
					})
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}

			measured := []core.VolumeReplicaView{{Service: "db", Node: c.copyOn}}
			if c.copied > 0 {
				measured[0].Age = core.Duration(at(12).Sub(at(c.copied)))
			}
			advice := state.DataOf(s.View(), "db", measured, at(12)).Advice()
			first, newer, hasNewer := strings.Cut(advice, "; newer data may be in ")
			if !strings.Contains(first, c.best) || hasNewer != (c.names != "") || !strings.HasPrefix(newer, c.names) {
				t.Error(advice)
			}
		})
	}
}

func putLostVolume(tx *state.Tx, backedUp time.Time) {
	for _, name := range []string{"n2", "n3"} {
		state.Nodes.Put(tx, name, core.Node{Format: 1, Name: name})
	}
	state.NodeStatuses.Put(tx, "n3", core.NodeStatus{Format: 1, Node: "n3", State: core.NodeDown})
	state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db", Active: 1, Revision: 1})
	state.Revisions.Put(tx, core.RevisionID("db", 1), core.Revision{
		Format: 1, Service: "db", Number: 1, Spec: core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Copies: 2}}},
	})
	state.Volumes.Put(tx, "db/data", core.Volume{Format: 1, Service: "db", Name: "data", Node: "n1", Number: 1})
	state.BackupRepositories.Put(tx, core.BackupRepositoryObject, core.BackupRepository{
		Format: 1, Saved: map[string]time.Time{"db/data": backedUp},
	})
}
