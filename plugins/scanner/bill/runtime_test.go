package bill

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAbandonedCopiesAreRemoved(t *testing.T) {
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	used, remove, err := createCopyFolder()
	if err != nil {
		t.Fatal(err)
	}
	defer remove()

	stays := map[string]bool{used: true, temp + "/" + copyPrefix + "1": false, temp + "/instar-scanner-1.0": true}
	for dir := range stays {
		if err := os.MkdirAll(filepath.Join(dir, "content"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	removeAbandonedCopies()
	for dir, want := range stays {
		if _, err := os.Stat(dir); (err == nil) != want {
			t.Errorf("%s: %v, want it to stay: %t", dir, err, want)
		}
	}
}
