package clock

import (
	"fmt"
	"sync"
	"time"
)

const (
	// MaxStep is the largest step of the wall clock that Wall always follows. Clocks that differ by less agree.
	MaxStep = 5 * time.Minute
	// confirmedFor is how long Wall ignores a larger step after another node has confirmed the earlier time. It
	// outlasts an election.
	confirmedFor = time.Minute
)

// Wall is the wall clock of a cluster's member. It ignores a large step for as long as other nodes still have the
// earlier time. Otherwise one wrong clock would expire all certificates on its node, and a leader would date all
// further records in the future. Without other nodes, and when their clocks have moved too, it follows the step. Safe
// for concurrent use.
type Wall struct {
	wall    func() time.Time
	elapsed func() time.Duration

	mu    sync.Mutex
	zero  time.Time     // this clock's time when elapsed was 0
	until time.Duration // the value of elapsed up to which the time is confirmed
}

// NewWall returns a clock that starts with the wall clock's time.
func NewWall() *Wall { return newWall(time.Now, elapsed) }

func newWall(wall func() time.Time, elapsed func() time.Duration) *Wall {
	return &Wall{wall: wall, elapsed: elapsed, zero: wall().Round(0).Add(-elapsed())}
}

// Now returns the time.
func (w *Wall) Now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now(w.elapsed())
}

func (w *Wall) now(at time.Duration) time.Time {
	wall, expected := w.wall(), w.zero.Add(at)
	if at < w.until && !agree(wall, expected) {
		return expected
	}
	w.zero = wall.Round(0).Add(-at)
	return wall
}

// Compare takes the current time of another node. A zero time is that of a version that sends none.
func (w *Wall) Compare(other time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at := w.elapsed(); agree(other, w.now(at)) {
		w.until = at + confirmedFor
	}
}

func agree(a, b time.Time) bool { return a.Round(0).Sub(b.Round(0)).Abs() <= MaxStep }

// DescribeOffset returns a text such as "3m0s ahead of" or "730 days behind".
func DescribeOffset(offset time.Duration) string {
	const day = 24 * time.Hour
	amount := offset.Abs().Round(time.Second).String()
	if offset.Abs() >= 2*day {
		amount = fmt.Sprintf("%d days", offset.Abs().Round(day)/day)
	}
	if offset > 0 {
		return amount + " ahead of"
	}
	return amount + " behind"
}
