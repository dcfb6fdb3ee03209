package volumedir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
)

// A second exchange after a crash would bring the old data back.
func TestRestoreOfFetchedDataCanBeRepeated(t *testing.T) {
	for _, crash := range []string{"before", "staged", "exchanged"} {
		d := Dir(filepath.Join(t.TempDir(), "volumes"))
		r := &core.VolumeRestore{Service: "db", Name: "r", Volumes: []string{"data"}, Fetched: "job-1"}
		volume, numbers := d.Volume("db", "data", 1), map[string]int{"data": 1}
		err := errors.Join(os.MkdirAll(filepath.Join(volume, "old"), 0o700),
			d.Fetch(r.Fetched, 0, func(dir string) error { return os.MkdirAll(filepath.Join(dir, "data", "new"), 0o700) }))
		if err == nil && crash != "before" {
			_, err = d.stageFetched(t.Context(), r, "data", volume)
		}
		if err == nil && crash == "exchanged" {
			err = d.exchangeStaged(r, numbers)
		}
		for range 2 {
			err = errors.Join(err, d.Restore(t.Context(), r, numbers))
			if entries, _ := os.ReadDir(volume); err != nil || len(entries) != 1 || entries[0].Name() != "new" {
				t.Errorf("%s: the volume has %v: %v", crash, entries, err)
			}
		}
	}
}
