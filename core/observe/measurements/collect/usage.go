package collect

import (
	"context"
	"math"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/sdk"
)

const (
	// bridged is the longest gap between two samples for which the mean is used. After a longer gap the usage is unknown.
	bridged = time.Minute
	// clockStep is the maximum difference between the driver's clock and the passed time. A larger one means that the
	// clock was changed.
	clockStep = time.Second
)

// used is the last sample of an instance.
type used struct {
	at       time.Time // by the clock of the driver
	received time.Time
	index    int64
	cpu      uint64
}

// follow reads the stream of a target's samples, and reconnects when it ends.
func (c *Collector) follow(ctx context.Context, t core.Target) {
	last := map[string]used{}
	reason := ""
	for {
		if _, err := nextStep(ctx); err != nil { // all drivers send their samples at the same times
			return
		}
		if !c.isOurs(c.cfg.State.View(), &t) {
			continue
		}
		driver, err := c.cfg.Drivers.Compute(t.Driver, t.Name)
		if err == nil {
			err = driver.Usage(ctx, measure.Step, func(samples []sdk.Usage) error {
				reason = ""
				c.gaps.note(&t, samples, "")
				c.noteUsage(last, samples, time.Now())
				return nil
			})
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil && err.Error() != reason {
			reason = err.Error()
			c.gaps.note(&t, nil, reason)
			c.cfg.Logger.Debug("cannot measure instances, trying on", "driver", t.Driver, "target", t.Name, "error", err)
		}
	}
}

// noteUsage stores samples in the history. last has the previous ones by instance.
func (c *Collector) noteUsage(last map[string]used, samples []sdk.Usage, now time.Time) {
	view := c.cfg.State.View()
	for i := range samples {
		s := &samples[i]
		if s.At.IsZero() {
			s.At = now
		}
		next := used{at: s.At, received: now, index: measure.Nearest(s.At), cpu: s.CPUNanos}
		before, known := last[s.ID]
		if known && next.index == before.index {
			continue // too early; the next sample includes this time
		}
		last[s.ID] = next
		what, ok := about(view, s.ID)
		if !ok || what.Node != c.cfg.Node {
			continue
		}
		cpu, after := math.NaN(), next.index-1
		if known {
			cpu = cores(&before, &next)
			if !math.IsNaN(cpu) {
				after = before.index
			}
		}
		c.history.PutUsage(what, after, next.index, measure.Usage{CPU: float32(cpu), Memory: residentBytes(s)})
	}
	if len(last) <= len(samples) {
		return
	}
	for id, u := range last {
		if now.Sub(u.received) > bridged {
			delete(last, id)
		}
	}
}

// residentBytes returns the memory of a sample; NaN if it is unknown (I16). Nothing runs in 0 bytes, so that value
// comes from a driver that cannot measure memory.
func residentBytes(s *sdk.Usage) float32 {
	if s.Memory <= 0 {
		return float32(math.NaN())
	}
	return float32(s.Memory)
}

// cores returns the mean number of used cores between two samples; NaN if it is unknown.
func cores(before, next *used) float64 {
	passed := next.at.Sub(before.at)
	drift := (next.received.Sub(before.received) - passed).Abs()
	if next.cpu < before.cpu || passed <= 0 || passed > bridged || drift > max(clockStep, passed/2) {
		return math.NaN()
	}
	return float64(next.cpu-before.cpu) / float64(passed.Nanoseconds())
}
