package scaling

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
)

// View returns the scaling settings of a service at a time.
func View(svc *core.Service, scaling *core.Scaling, now time.Time) core.ScalingView {
	bounds := scale.BoundsAt(&scaling.Spec, now)
	out := core.ScalingView{
		Service: svc.Name, Count: svc.Count, Spec: scaling.Spec, Since: scaling.Since, Min: bounds.Min, Max: bounds.Max,
	}
	for _, schedule := range []string{bounds.MinBy, bounds.MaxBy} {
		if schedule != "" && !slices.Contains(out.Schedules, schedule) {
			out.Schedules = append(out.Schedules, schedule)
		}
	}
	if o := scaling.Override; o != nil && now.Before(o.Until) {
		out.Override = o
	}
	return out
}
