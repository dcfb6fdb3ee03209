package machine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// I17: a package database that does not fit is refused before its first byte is copied.
func TestScanLeavesTheReserve(t *testing.T) {
	const database = "var/lib/dpkg/status"
	root, into := rootWith(t, map[string]string{database: ""}), t.TempDir()
	if err := os.Truncate(filepath.Join(root, database), 8<<40); err != nil { // a sparse file that no test disk takes
		t.Fatal(err)
	}

	_, err := copyPackages(root, into)
	if !errors.Is(err, volumedir.ErrNoRoom) || !strings.Contains(err.Error(), "MiB are free below "+into) {
		t.Errorf("the error is %v", err)
	}
	if _, err := os.Stat(filepath.Join(into, database)); err == nil {
		t.Error("the copy has begun")
	}
}
