package host

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

var machines atomic.Int64

// nextProcessor deals out the processors that this program may use. Each system call in a machine is a switch between
// two real processes, and takes half the time if they share a processor.
func nextProcessor() (int, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return 0, err
	}

	var allowed []int
	for n := 0; len(allowed) < set.Count(); n++ {
		if set.IsSet(n) {
			allowed = append(allowed, n)
		}
	}
	return allowed[int(machines.Add(1))%len(allowed)], nil
}
