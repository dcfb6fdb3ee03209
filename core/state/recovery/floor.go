package recovery

import (
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// floorShift gives each generation of a cluster 2^40 generations of routes. JSON readers are exact up to 2^53, which allows
// 2^13 generations of the cluster.
const floorShift = 40

// Floor returns a number that is lower than the generation of each route that was written after the newest restore. Data
// planes may have routes that the restored state lacks: their generations are not above it. It is 0 if there never was a
// restore.
func Floor(r state.Reader) uint64 {
	generation := uint64(1)
	for origin := range state.Lineages.All(r) {
		_, last, _ := strings.Cut(origin[strings.Index(origin, "/")+1:], "/")
		if n, err := strconv.ParseUint(last, 10, 64); err == nil {
			generation = max(generation, n)
		}
	}
	return (generation - 1) << floorShift
}

// Current returns the current recovery; the zero Recovery if there is none.
func Current(r state.Reader) core.Recovery {
	recovery, _ := state.Recoveries.Get(r, core.RecoveryObject)
	return recovery
}
