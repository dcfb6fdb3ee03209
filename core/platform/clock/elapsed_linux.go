package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// began is for kernels without the clock that elapsed reads.
var began = time.Now()

// elapsed reads a clock that also runs while the machine sleeps.
func elapsed() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return time.Since(began)
	}
	return time.Duration(t.Nano())
}
