package agent

import (
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/tally"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// countAnswers puts the answers that the service's rollout is judged by into the status. It returns the time until the
// next reading; 0: none is needed. The rest of the status must be up to date.
func (c *carrier) countAnswers(view *state.View, route *core.Route, seen *sdk.Observation) time.Duration {
	service, _ := state.Services.Get(view, c.service)
	rollout, exists := state.Rollouts.Get(view, core.RolloutID(c.service, service.Rollouts))
	if !exists || seen == nil || route.Spec.Protocol != core.ProtocolHTTP {
		return 0
	}

	now := time.Now()
	c.tally.Read(seen, route, &rollout, service.Active, now)
	if !state.HasLevel(view, core.LevelLasting) || !c.agent.countsRequests(c.key.target) {
		return 0
	}

	c.status.Answers = c.tally.Report(&rollout, !reflect.DeepEqual(c.status, c.reported), now)
	return tally.NextReading(&rollout, now)
}

func (a *Agent) countsRequests(key targetKey) bool {
	return slices.ContainsFunc(a.cfg.Host.Targets(), func(t core.Target) bool {
		isSame := t.Kind == core.DriverTraffic && t.Driver == key.driver && t.Name == key.name
		return isSame && t.Unsupported.Counts == ""
	})
}
