package driverhost

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// maxPause is the longest pause between two attempts to start a driver.
const maxPause = time.Minute

// backoff counts the failures of a driver, and adds jitter to the pauses. The zero value starts with a second.
type backoff struct {
	first    time.Duration
	failures int
}

// next returns the pause after another failure. It varies by up to 20 %, so that drivers with the same problem do not
// all restart at the same time.
func (b *backoff) next() time.Duration {
	first := cmp.Or(b.first, time.Second)
	b.failures++
	pause := retry.Delay(first, max(first, maxPause), b.failures)
	return time.Duration(float64(pause) * (0.8 + 0.4*rand.Float64()))
}

func (b *backoff) reset() { b.failures = 0 }
