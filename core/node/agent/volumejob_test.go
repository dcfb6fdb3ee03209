package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core/node/volumes"
)

// unpacking is an Unpacker that writes the snapshot with this name.
type unpacking string

func (u unpacking) IsUnpacking(_, name string) bool { return name == string(u) }

func (unpacking) AwaitVolumes(context.Context, string, string) error { return nil }

func TestStartKeepsOnlyThePartialSnapshotThatIsBeingUnpacked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := makeNode(t)
		n.bubble, n.volumes = true, volumes.Config{Dir: t.TempDir(), Unpacker: unpacking("restored")}
		snapshots := filepath.Join(n.volumes.Dir, ".snapshots", "db")
		for _, name := range []string{".restored", ".crashed"} {
			if err := os.MkdirAll(filepath.Join(snapshots, name), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		n.start()
		left, err := filepath.Glob(filepath.Join(snapshots, "*"))
		if want := []string{filepath.Join(snapshots, ".restored")}; err != nil || !slices.Equal(left, want) {
			t.Errorf("%q are left (%v), want %q", left, err, want)
		}
	})
}
