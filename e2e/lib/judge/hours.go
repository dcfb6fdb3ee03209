package judge

import (
	"time"

	"github.com/instarhq/instar/core"
)

// InstanceTime returns the total time of all desired instances of a service between two times. 3 instances for an
// hour are 3 hours.
func InstanceTime(records []core.Record, service string, from, to time.Time) (time.Duration, error) {
	total, count, since := time.Duration(0), 0, from
	until := func(t time.Time) {
		t = clamp(t, since, to)
		if t.After(since) {
			total += t.Sub(since) * time.Duration(count)
			since = t
		}
	}
	err := replay(records, func(w *World, r *core.Record) {
		if now := w.Services[service].Count; now != count {
			until(r.Txn.Meta.Time)
			count = now
		}
	})
	until(to)
	return total, err
}

func clamp(t, least, most time.Time) time.Time {
	if t.After(most) {
		t = most
	}
	if t.Before(least) {
		return least
	}
	return t
}
