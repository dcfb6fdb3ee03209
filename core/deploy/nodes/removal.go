package nodes

import (
	"fmt"

	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// EffectsOfRemoval returns a warning for all data that leaves the cluster with a node.
func EffectsOfRemoval(r state.Reader, node string) (warnings []string) {
	for _, vol := range state.DataOn(r, node) {
		warnings = append(warnings, fmt.Sprintf("volume %s stays on the disk of %s, and its service does not start "+
			"without it; `instar status` on a member names the ways to its data", vol.ID(), node))
	}
	for _, data := range planning.OtherDataOn(r, node) {
		warnings = append(warnings, fmt.Sprintf("with %s, the cluster loses %s", node, data))
	}
	return warnings
}
