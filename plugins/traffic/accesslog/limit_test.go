package accesslog

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestOnlyALogThatWouldFillItsDiskIsRotated(t *testing.T) {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(t.TempDir(), &disk); err != nil {
		t.Fatal(err)
	}

	for size, isRotated := range map[uint64]bool{minRotated: false, disk.Blocks * uint64(disk.Bsize): true} {
		path := filepath.Join(t.TempDir(), "access.log")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, int64(size))); err != nil { // sparse
			t.Fatal(err)
		}
		log := &Log{Logger: hclog.NewNullLogger()}
		for range 2 {
			log.Add(path, &Entry{})
			log.Flush()
		}

		current, old := sizeOf(path), sizeOf(path+oldSuffix)
		if current+old <= size || (old == size) != isRotated {
			t.Errorf("after %d bytes, the log has %d, and the old one %d", size, current, old)
		}
	}
}

func sizeOf(path string) uint64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return uint64(info.Size())
}
