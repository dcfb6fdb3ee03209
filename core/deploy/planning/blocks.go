package planning

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/scale"
)

// WarnOfBlocks returns what the blocks patch and scale of a service declare, and will not do.
func WarnOfBlocks(d *core.Declared, now time.Time) []string {
	return slices.Concat(
		patch.Limits(d.Patch, d.Spec.Artifact), patch.UpdateLimits(d.Patch, &d.Spec), scale.Contradictions(d.Scale, now))
}
