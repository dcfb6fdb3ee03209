package telemetry

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

var (
	oldestInstance = gauge("instar_service_oldest_instance_seconds",
		"Age of the oldest instance of a service with max_age. From the leader only.", "service")
	mostAge = gauge("instar_service_max_age_seconds",
		"How old instances of a service may become. From the leader only.", "service")
)

// addAges adds the age of the oldest instance of each service with max_age.
func (o output) addAges(view *state.View, now time.Time) {
	for name, p := range state.Patchings.All(view) {
		if p.Spec.MaxAge <= 0 {
			continue
		}
		oldest := now
		for _, inst := range state.Instances.By(view, state.ByService, name) {
			if inst.Desired == core.DesiredRun && inst.Created.Before(oldest) {
				oldest = inst.Created
			}
		}
		o.add(oldestInstance, now.Sub(oldest).Seconds(), name)
		o.add(mostAge, p.Spec.MaxAge.Std().Seconds(), name)
	}
}
