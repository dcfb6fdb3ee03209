package terraform

import (
	"os"
	"syscall"
	"testing"
)

func TestUnlockWhileAChildSharesTheFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for attempt := range 2 {
		lock, err := tryLock(dir)
		if err != nil {
			t.Fatalf("lock %d: %v", attempt+1, err)
		}
		shared, err := syscall.Dup(int(lock.Fd())) // as fork does
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.NewFile(uintptr(shared), dir).Close() })
		unlock(lock)
	}
}
