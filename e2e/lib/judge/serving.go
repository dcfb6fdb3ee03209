package judge

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/load"
)

// left is a pool that gets no more requests when every data plane has confirmed the change.
type left struct {
	interval   int
	generation uint64
	committed  time.Time
}

// Serving returns when each revision of a route got requests, for all strategies. The interval of a revision starts
// with the commit that gives its pool a weight, and ends when every data plane has confirmed the route without that
// weight.
func Serving(records []core.Record, route string) (load.Timeline, error) {
	var timeline load.Timeline
	open := map[int]int{} // revision → index of its interval
	var leaving []left
	err := replay(records, func(w *World, r *core.Record) {
		now, ok := w.Routes[route]
		if !ok {
			return
		}
		if writes(r, core.KindRoute, route) {
			weights := map[int]bool{}
			for _, pool := range now.Pools {
				weights[pool.Revision] = pool.Weight > 0
				if pool.Weight > 0 {
					if _, serves := open[pool.Revision]; !serves {
						open[pool.Revision] = len(timeline)
						timeline = append(timeline, load.Interval{Revision: pool.Revision, From: r.Txn.Meta.Time})
					}
				}
			}
			for revision, interval := range open {
				if !weights[revision] {
					delete(open, revision)
					leaving = append(leaving, left{interval, now.Generation, r.Txn.Meta.Time})
				}
			}
		}
		still := leaving[:0]
		for _, l := range leaving {
			if confirmed(w, now, l.generation) {
				timeline[l.interval].To = r.Txn.Meta.Time
			} else {
				still = append(still, l)
			}
		}
		leaving = still
	})
	for _, l := range leaving {
		timeline[l.interval].To = l.committed // without a confirmation in the log, there is no additional time
	}
	return timeline, err
}
