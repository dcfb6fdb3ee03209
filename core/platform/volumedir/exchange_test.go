package volumedir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestFailedExchangeLeavesAllVolumesAsTheyWere(t *testing.T) {
	dir := Dir(t.TempDir())
	restore := &core.VolumeRestore{Service: "db", Name: "x", Volumes: []string{"data", "lost", "wal"}}
	for _, path := range []string{ // the staged data of wal is missing, so its exchange fails
		filepath.Join(dir.Volume("db", "data", 1), "old"), filepath.Join(dir.stagingPath(restore, "data"), "new"),
		filepath.Join(dir.stagingPath(restore, "lost"), "new"), filepath.Join(dir.Volume("db", "wal", 1), "old"),
	} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := dir.exchangeStaged(restore, map[string]int{"data": 1, "lost": 1, "wal": 1}); err == nil {
		t.Fatal("the exchange has not failed")
	}
	for _, name := range []string{"data", "wal"} {
		if !isPresent(filepath.Join(dir.Volume("db", name, 1), "old")) {
			t.Errorf("volume %s does not have its earlier data", name)
		}
	}
	if isPresent(dir.Volume("db", "lost", 1)) {
		t.Error("a volume whose data was missing has a directory, so its service would start")
	}
}
