package need

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// holders has the names of the tests of this process that have a processor.
var holders sync.Map

// Processor waits until the test may run a whole cluster or a load, and holds that right until the test ends. The
// budget is one such test for each processor, in all test programs that share the folder for temporary files. Call it
// before a time limit begins. It returns at once if the test, or a test above it, has a processor.
func Processor(t testing.TB) {
	t.Helper()
	if IsScheduled() {
		return
	}

	for name, isBelow := t.Name(), true; isBelow; name, isBelow = parent(name) {
		if _, has := holders.Load(name); has {
			return
		}
	}
	lock, err := takePlace(os.TempDir(), runtime.NumCPU())
	if err != nil {
		t.Fatal(err)
	}
	holders.Store(t.Name(), true)
	t.Cleanup(func() {
		holders.Delete(t.Name())
		_ = lock.Close()
	})
}

// IsScheduled reports whether the runner of the long tests has started this process. It starts one for each test, and
// alone decides what runs side by side.
func IsScheduled() bool { return os.Getenv("INSTAR_TEST_SCHEDULED") != "" }

// parent returns the name of the test above a subtest.
func parent(name string) (string, bool) {
	i := strings.LastIndexByte(name, '/')
	return name[:max(i, 0)], i >= 0
}

// takePlace locks one of the files that stand for the places, and waits as long as it takes: each holder has a time
// limit of its own. The kernel frees the place of a process that ends.
func takePlace(dir string, places int) (*os.File, error) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ; ; <-tick.C {
		for i := range places {
			path := filepath.Join(dir, fmt.Sprintf("instar-test-processor-%d-%d", os.Geteuid(), i))
			file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
			if err != nil {
				return nil, err
			}
			err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
			if err == nil {
				return file, nil
			}
			_ = file.Close()
			if !errors.Is(err, unix.EWOULDBLOCK) {
				return nil, fmt.Errorf("lock %s: %w", path, err)
			}
		}
	}
}
