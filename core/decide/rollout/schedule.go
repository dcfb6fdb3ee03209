package rollout

import (
	"time"
)

// Schedules are the schedules of automatic scaling. They need the machine's time zones, so the caller evaluates them.
type Schedules interface {
	// MaxAt returns how many instances the service may have at a time, and until when; zero: for ever.
	MaxAt(at time.Time) (most int, until time.Time)
}

// isKeptAtZero reports whether the service has no instance and a request cannot start one, because of an operator's
// override or a schedule. The planner runs again when that may change.
func (p *planner) isKeptAtZero() bool {
	if p.v.Scaling == nil || p.service.Count > 0 {
		return false
	}
	if o := p.v.Scaling.Override; o != nil && p.now.Before(o.Until) {
		p.wakeAt(o.Until)
		return true
	}
	if p.v.Schedules == nil {
		return false
	}
	most, until := p.v.Schedules.MaxAt(p.now)
	p.wakeAt(until)
	return most == 0
}
