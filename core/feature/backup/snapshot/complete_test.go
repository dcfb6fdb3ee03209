package snapshot_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

func TestI15PruneKeepsTheLastDataOfEachVolume(t *testing.T) {
	for _, c := range []struct {
		// The oldest comes first. "data-a" lacks the volume a, and "data-" one that it does not name. Those with "+" stay.
		files       string
		isScheduled bool
	}{
		{"data-a +data-a data-a-b +data-a-b", false},
		{"+data-a +data- +data-a-b", false},
		{"data +data-b +data-a", false},
		{"data +data state +state", false},
		{"data +data state +state", true},
		{"data data-a +data-a", true},
		{"state state +state", true},
		{"data +data +empty", false},
		{"data +data +cut", false},
		{"state +state +empty", false},
		{"+empty +data-a", false},
		{"empty cut +data", false},
	} {
		f, dir := newFixture(t), t.TempDir()
		data := &volumeShelf{shelf: shelf{core.DigestBytes([]byte("db")): noise(1 << 20)}}
		f.repository.Maker.Artifacts = data

		var want []string
		for word := range strings.FieldsSeq(c.files) {
			parts := strings.Split(strings.TrimPrefix(word, "+"), "-")
			f.now, data.unsaved = f.now.Add(time.Hour), nil
			for _, volume := range parts[1:] {
				data.unsaved = append(data.unsaved, core.MissingArtifact{Driver: core.VolumesDriver, Volume: volume})
			}
			file, _, err := f.repository.Save(t.Context(), dir, core.SnapshotParts{Volumes: parts[0] != "state"})
			if err != nil {
				t.Fatal(err)
			}

			path := filepath.Join(dir, file.Name)
			if size, isDamaged := map[string]int64{"empty": 0, "cut": file.Bytes / 2}[parts[0]]; isDamaged {
				if err := os.Truncate(path, size); err != nil {
					t.Fatal(err)
				}
			}
			if word[0] == '+' {
				want = append(want, path)
			}
		}

		prune := f.repository.Prune
		if c.isScheduled {
			prune = f.repository.PruneAfterComplete
		}
		_, err := prune(t.Context(), dir, "dev", 1, 0)
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); err != nil || !slices.Equal(left, want) {
			t.Errorf("%+v: %v; left %v, want %v", c, err, left, want)
		}
	}
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}
