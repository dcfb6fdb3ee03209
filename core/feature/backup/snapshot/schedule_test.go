package snapshot_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/loop/looptest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// scheduling runs schedules until the test ends. Its clock advances only on command.
func scheduling(t *testing.T, f *fixture) (*state.State, *atomic.Int64) {
	t.Helper()
	clock := &atomic.Int64{}
	clock.Store(f.now.Unix())
	f.repository.Maker.Now = func() time.Time { return time.Unix(clock.Load(), 0).UTC() }
	st := state.New(coretest.NewStore())
	service := &snapshot.Service{State: st, Repository: f.repository, Volumes: &countedCopies{}, Cluster: "dev"}
	lead := func(ctx context.Context) error { return looptest.NewRunner(st).Run(ctx, []loop.Loop{service.Loop()}) }
	for _, run := range []func(context.Context) error{st.Run, lead} {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- run(ctx) }()
		t.Cleanup(func() {
			cancel()
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Errorf("Run ended with %v", err)
			}
		})
	}
	if err := st.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return st, clock
}

// until waits until the schedule meets a condition.
func until(t *testing.T, st *state.State, what string, done func(core.Schedule) bool) core.Schedule {
	t.Helper()
	var schedule core.Schedule
	waittest.For(t, what, func() error {
		var there bool
		schedule, there = state.Schedules.Get(st.View(), "nightly")
		if !there || !done(schedule) {
			return fmt.Errorf("it is %+v, failing %+v", schedule, schedule.Failing)
		}
		return nil
	})
	return schedule
}

// A schedule shows the reason of a failure, and retries. A failed snapshot does not count for the retention.
func TestScheduleOverS3(t *testing.T) {
	f, server := newFixture(t), newS3(t)
	server.meddleWith(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			refuse(w, "AccessDenied")
		}
		return r.Method == http.MethodPut
	})
	old := "prod/dev-g1-s9-20200101T000000Z.instar"
	server.put(t, old)
	st, clock := scheduling(t, f)
	_, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Schedules.Put(tx, "nightly", core.Schedule{
			Format: core.Format, Name: "nightly", URL: server.address(bucketName), Every: core.Duration(24 * time.Hour), Keep: 1,
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	failing := until(t, st, "failing", func(s core.Schedule) bool { return s.Failing != nil })
	if failing.Last != nil || !strings.Contains(failing.Failing.Error, "s3://backups?") ||
		!strings.Contains(failing.Failing.Error, "AccessDenied") {
		t.Errorf("%+v, failing %+v", failing, failing.Failing)
	}
	if got := server.inBucket(t); len(got) != 1 || got[0] != old {
		t.Errorf("after a failure the bucket has %q", got)
	}
	server.meddleWith(nil)
	clock.Add(60)
	first := until(t, st, "first", func(s core.Schedule) bool { return s.Failing == nil && s.Last != nil })
	clock.Add(24 * 3600)
	second := until(t, st, "second", func(s core.Schedule) bool { return s.Last.Name != first.Last.Name })
	if got := server.inBucket(t); len(got) != 1 || got[0] != "prod/"+second.Last.Name {
		t.Errorf("the bucket has %q, want only %s", got, second.Last.Name)
	}
}

// A restored cluster takes no snapshot before the approval. One without the keys of its secrets deletes no old
// snapshot.
func TestScheduleOfRestoredClusterKeepsGoodSnapshots(t *testing.T) {
	f, dir := newFixture(t), t.TempDir()
	old := filepath.Join(dir, "dev-g1-s9-20200101T000000Z.instar")
	if err := os.WriteFile(old, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f.repository.Maker.Secrets = func(context.Context) *core.SnapshotSecrets {
		return &core.SnapshotSecrets{Values: 1, Recipient: "age1", Problem: "1 of 1 keys are not available"}
	}
	synctest.Test(t, func(t *testing.T) {
		st, _ := scheduling(t, f)
		afterUpdate := func(change func(tx *state.Tx)) core.Schedule {
			if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"},
				func(tx *state.Tx) error { change(tx); return nil }); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Minute)
			schedule, _ := state.Schedules.Get(st.View(), "nightly")
			return schedule
		}
		got := afterUpdate(func(tx *state.Tx) {
			state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: core.Format})
			state.Schedules.Put(tx, "nightly", core.Schedule{
				Format: core.Format, Name: "nightly", URL: dir, Every: core.Duration(24 * time.Hour),
				KeepFor: core.Duration(time.Hour),
			})
		})
		if got.Last != nil {
			t.Errorf("before the approval it has taken %+v", got.Last)
		}
		got = afterUpdate(func(tx *state.Tx) { state.Recoveries.Delete(tx, core.RecoveryObject) })
		if got.Last == nil || got.Failing == nil || !strings.Contains(got.Failing.Error, "keys are not available") {
			t.Errorf("it has taken %+v, and fails with %+v", got.Last, got.Failing)
		}
	})
	if _, err := os.Stat(old); err != nil {
		t.Error(err)
	}
}
