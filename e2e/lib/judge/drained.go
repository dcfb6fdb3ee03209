package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Drained checks I5: an instance may be stopped only when no traffic target can send requests to it or has open
// requests to it. Each healthy target of every route with the instance must have reported this, or must have applied
// the route without the instance while the drain deadline is over. Instances that have exited by themselves are
// excluded.
func Drained(records []core.Record) ([]string, error) { return drained(records, 0) }

// drained checks deadlines with a tolerance. Records have the wall clock of the leader, which may have been changed,
// but the leader uses its monotonic clock for deadlines.
func drained(records []core.Record, off time.Duration) ([]string, error) {
	var broken []string
	listed := map[string]map[string]uint64{} // instance → route → latest generation with the instance
	condemned := map[string]bool{}
	away := absences{}
	err := replay(records, func(w *World, r *core.Record) {
		away.note(w, r.Txn.Meta.Time)
		for name, route := range w.Routes {
			if !writes(r, core.KindRoute, name) {
				continue
			}
			for _, pool := range route.Pools {
				for _, endpoint := range pool.Endpoints {
					if endpoint.Early {
						continue
					}
					if listed[endpoint.Instance] == nil {
						listed[endpoint.Instance] = map[string]uint64{}
					}
					listed[endpoint.Instance][name] = route.Generation
				}
			}
		}
		for id, instance := range w.Instances {
			if instance.Desired != core.DesiredDestroy || condemned[id] {
				continue
			}
			condemned[id] = true
			if w.Statuses[id].Phase.Over() {
				continue
			}
			for name, generation := range listed[id] {
				if why := reachable(w, away, &instance, name, generation, r.Txn.Meta.Time, off); why != "" {
					broken = append(broken, fmt.Sprintf("I5: record %d destroys %s while %s", r.Seq, id, why))
				}
			}
		}
	})
	return broken, err
}

// reachable describes how a route can still send requests to the instance, or has open ones.
func reachable(
	w *World, away absences, instance *core.Instance, name string, generation uint64, now time.Time, off time.Duration,
) string {
	route, ok := w.Routes[name]
	if !ok {
		return "" // removed, as confirmed by every target
	}
	for node := range w.Nodes {
		if now.Before(away[node]) {
			continue // the leader does not wait for a node that is down
		}
		for _, target := range w.Nodes[node].Targets {
			if !carries(target, route) {
				continue
			}
			report := w.Reports[core.RouteStatusID(name, node, target.Name)]
			left := report.Generation > generation || report.Removed
			if left && (report.Removed || slices.Contains(report.Quiet, instance.ID)) {
				continue
			}
			late := !instance.Drain.IsZero() && !now.Add(off).Before(instance.Drain.Add(route.Spec.Drain.Std()))
			if late && (left || now.Before(away[node+"/"+target.Name])) {
				continue // the leader waits for unreachable targets until the deadline
			}
			if !left {
				return fmt.Sprintf("target %s on %s has route %s in generation %d, and generation %d lists it",
					target.Name, node, name, report.Generation, generation)
			}
			return fmt.Sprintf("target %s on %s may have requests of route %s in flight on it, until its deadline in %s",
				target.Name, node, name, instance.Drain.Add(route.Spec.Drain.Std()).Sub(now))
		}
	}
	return ""
}

// decided is the maximum time between a decision, based on the state at that time, and its record.
const decided = 5 * time.Second

// absences has the unreachable traffic targets by node and name, and the nodes that are down by name. It says until
// when a decision may not know that they are back.
type absences map[string]time.Time

func (a absences) note(w *World, now time.Time) {
	for node := range w.Nodes {
		status, known := w.Living[node]
		if status.State == core.NodeDown {
			a[node] = now.Add(decided)
		}
		for _, target := range w.Nodes[node].Targets {
			if !target.Healthy || known && status.State != core.NodeReady {
				a[node+"/"+target.Name] = now.Add(decided)
			}
		}
	}
}
