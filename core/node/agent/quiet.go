package agent

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// quietOf returns the draining instances of the route's service that the data plane neither has nor drains, sorted.
// busy reports whether there are other draining instances. seen is nil if the data plane does not have the route.
func quietOf(view *state.View, route *core.Route, seen *sdk.Observation) (quiet []string, busy bool) {
	there := map[string]bool{}
	if seen != nil {
		for i := range seen.Pools {
			for j := range seen.Pools[i].Endpoints {
				there[seen.Pools[i].Endpoints[j].ID] = true
			}
		}
		for i := range seen.Draining {
			there[seen.Draining[i].ID] = true
		}
	}
	for id, inst := range state.Instances.By(view, state.ByService, route.Service) {
		switch {
		case inst.Desired == core.DesiredRun:
		case !there[id]:
			quiet = append(quiet, id)
		default:
			busy = true
		}
	}
	return quiet, busy // By yields in the order of ids
}

// containsAll reports whether sorted holds every element of wanted.
func containsAll(sorted, wanted []string) bool {
	for _, id := range wanted {
		if _, ok := slices.BinarySearch(sorted, id); !ok {
			return false
		}
	}
	return true
}
