package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// takeProcessor returns the one of this program's processors that has the fewest machines, in all programs that share
// the folder for temporary files. Closing the file gives it back. Each system call in a machine is a switch between two
// real processes, and takes half the time if they share a processor.
func takeProcessor() (int, *os.File, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return 0, nil, err
	}

	var allowed []int
	for n := 0; len(allowed) < set.Count(); n++ {
		if set.IsSet(n) {
			allowed = append(allowed, n)
		}
	}

	// Each file is a place on a processor. The first places of all processors come before any second one.
	for i := 0; ; i++ {
		processor := allowed[i%len(allowed)]
		name := fmt.Sprintf("instar-test-machine-%d-%d", processor, i/len(allowed))
		place, err := os.OpenFile(filepath.Join(os.TempDir(), name), os.O_CREATE|os.O_RDONLY, 0o600)
		if err != nil {
			return 0, nil, err
		}

		err = unix.Flock(int(place.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return processor, place, nil
		}
		_ = place.Close() // only locked
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return 0, nil, err
		}
	}
}
