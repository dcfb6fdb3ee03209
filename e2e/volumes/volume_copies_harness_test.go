package volumes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// mountEverywhere gives each node a new file system for its volumes.
func mountEverywhere(r *harness.Replicated, system string) {
	need.Program(r.T, "mkfs."+system)
	for i, name := range r.Names {
		image, at := filepath.Join(r.Dir, name+".img"), r.Volumes(i, "")
		harness.FailOn(r.T, os.MkdirAll(at, 0o711))
		harness.Execute(r.T, "truncate", "-s", "512M", image)
		harness.Execute(r.T, "mkfs."+system, "-q", image)
		harness.Execute(r.T, "mount", "-o", "loop", image, at)
		r.T.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
	}
}

// awaitAbandoned waits until a node that has returned has ended its instance, and has the lost writes in a snapshot.
// It returns the name of that.
func awaitAbandoned(r *harness.Replicated, former int, move *core.VolumeMove, lost []harness.Receipt) string {
	r.T.Helper()
	name := strings.ToLower(move.Ended.Format("20060102T150405Z"))
	waittest.Until(r.T, "the old data is a snapshot", func() bool {
		s, err := r.Nodes[r.At].API.VolumeSnapshot(r.Ctx, "db", name)
		return err == nil && s.State == core.VolumeSaved && s.Abandoned
	})
	data, err := os.ReadFile(r.Volumes(former, ".snapshots/db/"+name+"/data/db"))
	harness.FailOn(r.T, err)
	if slices.ContainsFunc(lost, func(w harness.Receipt) bool { return !strings.Contains(string(data), w.Line+"\n") }) {
		r.T.Errorf("snapshot %s lacks some of the %d lost writes", name, len(lost))
	}
	if r.Process(former) != 0 {
		r.T.Errorf("an instance still runs on %s", r.Names[former])
	}
	return name
}
