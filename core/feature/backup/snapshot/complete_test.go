package snapshot_test

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// volumeShelf has the data of one service, and lacks that of the unsaved volumes.
type volumeShelf struct {
	shelf
	unsaved []core.MissingArtifact
}

func (s *volumeShelf) UnsavedVolumes() []core.MissingArtifact { return s.unsaved }

func (s *volumeShelf) Needed(parts core.SnapshotParts) []core.SnapshotArtifact {
	needed := s.shelf.Needed(parts)
	needed[0].Driver = core.VolumesDriver
	return needed
}

func TestPruneKeepsTheLastCompleteSnapshot(t *testing.T) {
	f, dir := newFixture(t), t.TempDir()
	data, now := &volumeShelf{shelf: shelf{core.DigestBytes([]byte("db")): []byte("rows")}}, f.now
	f.repository.Maker.Artifacts, f.repository.Maker.Now = data, func() time.Time { return now }
	save := func(unsaved ...core.MissingArtifact) string {
		data.unsaved, now = unsaved, now.Add(time.Hour)
		file, _, err := f.repository.Save(t.Context(), dir, core.SnapshotParts{Volumes: true})
		if err != nil {
			t.Fatal(err)
		}
		return file.Name
	}
	wantPruned := func(want ...string) {
		t.Helper()
		files, err := f.repository.Prune(t.Context(), dir, "dev", 1, 0)
		if err != nil ||
			!slices.EqualFunc(files, want, func(f core.SnapshotFile, name string) bool { return f.Name == name }) {
			t.Errorf("pruned %v, %v; want %v", files, err, want)
		}
	}
	missing := core.MissingArtifact{Driver: core.VolumesDriver, Reason: "volume files/data is shared"}
	oldest, complete, incomplete, newest := save(), save(), save(missing), save(missing)
	wantPruned(incomplete, oldest)
	save()
	wantPruned(newest, complete)
}
