package driverhost

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// maxPause is the longest pause between two attempts to start a driver.
const maxPause = time.Minute

// backoff doubles the pause with each failure. The zero value starts with a second.
type backoff struct {
	first    time.Duration
	failures int
}

// next returns the pause after another failure. It varies by up to 20 %, so that drivers with the same problem do not all
// restart at the same time.
func (b *backoff) next() time.Duration {
	first := cmp.Or(b.first, time.Second)
	pause := max(first, maxPause)
	if b.failures < 6 { // 1 s << 6 is longer than a minute
		pause = min(first<<b.failures, pause)
	}
	b.failures++
	return time.Duration(float64(pause) * (0.8 + 0.4*rand.Float64()))
}

func (b *backoff) reset() { b.failures = 0 }
