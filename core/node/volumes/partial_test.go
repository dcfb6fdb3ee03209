package volumes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

type idleUnpacker struct{ Unpacker }

func (idleUnpacker) IsUnpacking(_, _ string) bool { return false }

// A node was killed after it had prepared a restore, and starts with a view from before that restore.
func TestOnlyTheCurrentStateDeletesAPreparedRestore(t *testing.T) {
	for current, stays := range map[core.VolumeState]bool{core.VolumeRestoring: true, core.VolumeFailed: false} {
		dir := volumedir.Dir(filepath.Join(t.TempDir(), "volumes"))
		restore := core.VolumeRestore{
			Format: 1, Service: "db", Name: "job", Node: "n1", State: current,
			Volumes: []string{"data"}, Fetched: "backup", Saved: "undo",
		}
		change := volumedir.Switch{Dir: dir, Restore: &restore, Numbers: map[string]int{"data": 1}}
		err := errors.Join(os.MkdirAll(dir.Volume("db", "data", 1), 0o700),
			dir.Fetch("backup", 0, func(into string) error { return os.Mkdir(filepath.Join(into, "data"), 0o700) }))
		if _, failure := change.Prepare(t.Context(), false); err != nil || failure != nil {
			t.Fatal(err, failure)
		}

		s := state.New(coretest.NewStore())
		go func() { _ = s.Run(t.Context()) }() // ends with the test
		var background sync.WaitGroup
		n := &Node{
			Config: Config{Dir: string(dir), Unpacker: idleUnpacker{}},
			View:   s.View, Go: background.Go, Logger: hclog.NewNullLogger(), runner: &jobs.Runner{},
			Current: func(ctx context.Context) error {
				_, err := s.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
					state.VolumeRestores.Put(tx, "db", restore)
					return nil
				})
				return err
			},
		}
		n.clearAfterCrash(t.Context())
		background.Wait()

		if _, err := change.Run(); (err == nil) != stays {
			t.Errorf("the restore is %s, and its switch returns %v", current, err)
		}
	}
}
