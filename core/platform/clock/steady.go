// Package clock has a clock for stored deadlines, grace periods and bakes. They need the wall clock, because the next
// leader continues with them. But a wall clock may be set. If it jumped a day ahead, all deadlines would end at once.
// If it jumped back, they would stop for a day.
//
// Wall is for times that must be right rather than even: those of records, certificates and tokens.
package clock

import (
	"sync"
	"time"
)

// slew limits the correction to a tenth of the time that passes: a difference of an hour is corrected after ten hours.
const slew = 10

// tolerance is the difference to the wall clock that is not corrected, because NTP causes such differences all the
// time.
const tolerance = 100 * time.Millisecond

// Clock follows the wall clock, but never jumps. It also runs while the machine sleeps. Safe for concurrent use.
type Clock struct {
	wall    func() time.Time
	elapsed func() time.Duration // real time since a fixed moment

	mu   sync.Mutex
	now  time.Time     // this clock's time at last
	last time.Duration // the value of elapsed at the last call of Now
}

// New returns a clock that starts with the time of wall, and follows it.
func New(wall func() time.Time) *Clock { return newClock(wall, elapsed) }

func newClock(wall func() time.Time, elapsed func() time.Duration) *Clock {
	return &Clock{wall: wall, elapsed: elapsed, now: wall().Round(0), last: elapsed()}
}

// Now returns the time, without a monotonic reading. It never goes back.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.elapsed()
	passed := max(at-c.last, 0)
	off := c.wall().Round(0).Sub(c.now.Add(passed))
	switch most := passed / slew; {
	case off.Abs() <= tolerance:
	case off > 0:
		passed += min(off, most)
	default:
		passed -= min(-off, most)
	}
	c.now, c.last = c.now.Add(passed), at
	return c.now
}
