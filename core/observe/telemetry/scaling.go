package telemetry

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
)

var (
	scaleMin = gauge("instar_service_scale_min",
		"Lowest number of instances that automatic scaling may choose for a service now, schedules included. From "+
			"the leader only.", "service")
	scaleMax = gauge("instar_service_scale_max",
		"Highest number of instances that automatic scaling may choose for a service now, schedules included. From "+
			"the leader only.", "service")
	scaleHeld = gauge("instar_service_scale_overridden",
		"1 while automatic scaling of a service is paused or its count is set by hand. From the leader only.", "service")
	scaleWanted = gauge("instar_service_scale_load_instances",
		"Instances that the load required at the last change by automatic scaling, before any limit. From the leader only.",
		"service")
	scaleWaits = gauge("instar_service_requests_waiting",
		"1 while requests wait for the first instance of a service. From the leader only.", "service")
	scaleChangedAt = gauge("instar_service_scale_change_timestamp_seconds",
		"When automatic scaling changed the count of a service last. From the leader only.", "service")
)

// addScaling adds the limits and the last decision for services with automatic scaling.
func (o output) addScaling(view *state.View, now time.Time) {
	for name, s := range state.Scalings.All(view) {
		bounds := scale.BoundsAt(&s.Spec, now)
		o.add(scaleMin, float64(bounds.Min), name)
		o.add(scaleMax, float64(bounds.Max), name)
		o.addBool(scaleHeld, s.Override != nil && now.Before(s.Override.Until), name)
		o.addBool(scaleWaits, state.RequestsWait(view, name), name)
		if d, made := state.Decisions.Get(view, name); made && d.Mode == core.ScaleActs {
			o.add(scaleWanted, float64(d.Wanted), name)
			o.addTime(scaleChangedAt, d.At, name)
		}
	}
}
