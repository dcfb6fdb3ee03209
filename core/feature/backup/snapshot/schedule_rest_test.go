package snapshot_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// countedCopies counts the copies of volumes, each of which stops a service.
type countedCopies struct{ atomic.Int64 }

func (c *countedCopies) SaveVolumes(context.Context, core.Meta, string, []string) (core.VolumeSnapshot, error) {
	c.Add(1)
	return core.VolumeSnapshot{State: core.VolumeSaved}, nil
}

// I14: while the place of a schedule fails, nothing is written and no service is stopped. Afterwards the data is copied
// again.
func TestFailingScheduleLeavesVolumesAlone(t *testing.T) {
	f, place := newFixture(t), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(place, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		f.repository.Maker.Now = time.Now
		st, copies := state.New(coretest.NewStore()), &countedCopies{}
		var group sync.WaitGroup
		t.Cleanup(group.Wait)
		group.Go(func() { _ = st.Run(t.Context()) })
		service := &snapshot.Service{State: st, Repository: f.repository, Volumes: copies, Cluster: "dev"}
		group.Go(func() { looptest.Run(t.Context(), t, st, service.Loop()) })
		synctest.Wait()
		if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Volumes.Put(tx, "db/data", core.Volume{
				Format: core.Format, Service: "db", Name: "data", Node: "n1", Number: 1,
			})
			state.Schedules.Put(tx, "nightly", core.Schedule{
				Format: core.Format, Name: "nightly", URL: place, Every: core.Duration(24 * time.Hour), Volumes: true,
			})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Minute)
		before := st.View().Seq()
		<-time.After(time.Hour)
		if written := st.View().Seq() - before; written != 0 || copies.Load() != 1 {
			t.Errorf("%d records in an hour, and %d copies of the volume", written, copies.Load())
		}
		if err := os.Remove(place); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Hour)
		if got, _ := state.Schedules.Get(st.View(), "nightly"); got.Last == nil || copies.Load() != 2 {
			t.Errorf("after %d copies of the volume, the schedule is %+v, failing %+v", copies.Load(), got, got.Failing)
		}
	})
}
