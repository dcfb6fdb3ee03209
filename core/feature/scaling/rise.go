package scaling

import (
	"math"

	"github.com/instarhq/instar/core/decide/measure"
)

// idleCPU is the variation of an idle program's CPU usage, in cores.
const idleCPU = 0.01

// rises reports whether the newest step has a greater load of any instance than a step before. If not, the mean cannot
// have risen, and a decision between two ticks is not necessary.
func (s *service) rises() bool {
	if s.loaded == nil || s.loaded.err != nil {
		return false
	}
	for _, inst := range s.loaded.instances {
		newest := len(inst.Points) - 1
		if newest == 0 {
			return true
		}
		for i := range newest {
			if isMore(&inst.Points[i], &inst.Points[newest]) {
				return true
			}
		}
	}
	return false
}

func isMore(before, now *measure.Point) bool {
	return now.CPU > before.CPU+idleCPU || now.Requests > before.Requests || now.InFlight > before.InFlight ||
		now.Latency > before.Latency ||
		math.IsNaN(before.Requests) && now.Requests > 0
}
