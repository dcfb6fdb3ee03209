package telemetry

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

var environmentRollout = gauge("instar_environment_rollout_started_timestamp_seconds",
	"When the rollout of an environment that is in progress has begun; 0: there is none. From the leader only.",
	"environment")

// addEnvironments adds since when each environment waits for the end of its rollout.
func (o output) addEnvironments(view *state.View) {
	for name, is := range state.Environments.All(view) {
		started := 0.0
		for _, service := range is.Services {
			svc, _ := state.Services.Get(view, service)
			newest, ok := state.Rollouts.Get(view, core.RolloutID(service, svc.Rollouts))
			if ok && newest.Environment != nil && newest.Environment.Number == is.Rollouts && !newest.Phase.Done() {
				started = max(started, float64(newest.Started.Unix()))
			}
		}
		o.add(environmentRollout, started, name)
	}
}
