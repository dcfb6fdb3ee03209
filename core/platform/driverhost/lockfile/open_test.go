package lockfile_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

func TestReleaseWhileAChildSharesTheFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	for attempt := range 2 {
		file, err := lockfile.OpenToLock(path, true)
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
			t.Fatalf("lock %d: %v", attempt+1, err)
		}
		shared, err := syscall.Dup(int(file.Fd())) // as fork does
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.NewFile(uintptr(shared), path).Close() })
		if err := lockfile.Release(file); err != nil {
			t.Fatal(err)
		}
	}
}
