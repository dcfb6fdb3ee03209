package artifacts

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func TestAwaitVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := state.New(coretest.NewStore())
		go func() { _ = st.Run(t.Context()) }()
		snapshot := core.VolumeSnapshot{Format: core.Format, Service: "db", Name: "r1"}
		if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
			state.VolumeSnapshots.Put(tx, snapshot.ID(), snapshot)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		key := artifactKey{core.VolumesDriver, snapshot.Key()}
		x := &Exchange{Config: Config{State: st}, kept: map[artifactKey]string{key: "archive"}}
		expect := func(when string, want error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := x.AwaitVolumes(ctx, "db", "r1"); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", when, err, want)
			}
		}
		expect("while it is unpacked", context.DeadlineExceeded)
		x.recordUnpacking(key, syscall.ENOSPC)
		expect("after a failure", syscall.ENOSPC)
		delete(x.kept, key)
		expect("afterwards", nil)
	})
}
