package clock

import (
	"testing"
	"time"
)

func TestWall(t *testing.T) {
	const year = 365 * 24 * time.Hour
	tests := []struct {
		name          string
		step          time.Duration
		before, after time.Duration // how far the clock of the other node is ahead of the real time
		alone         bool
		atOnce, later time.Duration // how far the clock is ahead after the step, and ten minutes later
	}{
		{name: "only this clock jumps ahead", step: 2 * year},
		{name: "only this clock jumps back", step: -50 * year},
		{name: "a small step", step: time.Minute, atOnce: time.Minute, later: time.Minute},
		{name: "all clocks are corrected", step: year, after: year, later: year},
		{name: "this clock was wrong from the start", step: year, before: year, after: year, atOnce: year, later: year},
		{name: "no other node", step: year, alone: true, atOnce: year, later: year},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := &world{}
			c := newWall(w.wall, w.real)
			run := func(other time.Duration) {
				for range 600 {
					w.pass(time.Second)
					c.Compare(time.Time{})
					if !tt.alone {
						c.Compare(epoch.Add(w.passed + other))
					}
				}
			}
			expect := func(when string, want time.Duration) {
				if got := c.Now().Sub(epoch.Add(w.passed)); got != want {
					t.Errorf("%s it is %s ahead, want %s", when, got, want)
				}
			}
			run(tt.before)
			w.off = tt.step
			expect("after the step", tt.atOnce)
			run(tt.after)
			expect("ten minutes later", tt.later)
		})
	}
}
