package judge

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/load"
)

// Switch is a switch of a route from one revision to another.
type Switch struct {
	Seq       uint64 // the record with the switch
	From, To  int    // From is 0 for a new route
	Committed time.Time
	// Confirmed is when the last healthy traffic target reported this generation or a newer one from its data plane;
	// zero if that is not in the log.
	Confirmed time.Time
}

// Switches returns all switches of a route. A switch changes the revision of the first pool with weight. If several
// revisions get requests at the same time, use Serving.
func Switches(records []core.Record, route string) ([]Switch, error) {
	var found []Switch
	active, generation := 0, uint64(0)
	err := replay(records, func(w *World, r *core.Record) {
		now, ok := w.Routes[route]
		if ok && writes(r, core.KindRoute, route) {
			if to := weighted(now); to != 0 && to != active {
				found = append(found, Switch{Seq: r.Seq, From: active, To: to, Committed: r.Txn.Meta.Time})
				active, generation = to, now.Generation
			}
		}
		if n := len(found); n > 0 && found[n-1].Confirmed.IsZero() && confirmed(w, now, generation) {
			found[n-1].Confirmed = r.Txn.Meta.Time
		}
	})
	return found, err
}

// weighted returns the revision that gets the requests of the route, or 0.
func weighted(route core.Route) int {
	for _, pool := range route.Pools {
		if pool.Weight > 0 {
			return pool.Revision
		}
	}
	return 0
}

// confirmed reports whether all healthy traffic targets of the route use the generation or a newer one.
func confirmed(w *World, route core.Route, generation uint64) bool {
	some := false
	for node := range w.Nodes {
		for _, target := range w.Nodes[node].Targets {
			if !carries(target, route) {
				continue
			}
			report, ok := w.Reports[core.RouteStatusID(route.Name, node, target.Name)]
			if !ok || report.Generation < generation {
				return false
			}
			some = true
		}
	}
	return some
}

func carries(target core.Target, route core.Route) bool {
	return target.Kind == core.DriverTraffic && target.Healthy && route.Spec.IsCarriedBy(target.Driver, target.Name)
}

// Timeline returns when each revision of a route was active.
func Timeline(switches []Switch) load.Timeline {
	var timeline load.Timeline
	for _, s := range switches {
		confirmed := s.Confirmed
		if confirmed.IsZero() {
			confirmed = s.Committed // without a confirmation in the log, the old revision gets no additional time
		}
		timeline = timeline.Switch(s.To, s.Committed, confirmed)
	}
	return timeline
}
