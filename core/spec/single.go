package spec

import (
	"fmt"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// singleHealthyFor is the default of healthy_for with the strategy recreate. It is short, because requests wait for the
// instance.
const singleHealthyFor = 20 * time.Millisecond

// instances reads whether the service must run once.
func (s *serviceDecoder) instances() {
	v, rng, ok := s.value("instances", cty.String)
	if !ok {
		return
	}
	s.spec.Single = v.AsString() == core.InstancesSingle
	if !s.spec.Single {
		s.addError("Unknown value",
			fmt.Sprintf("The only value of instances is %q, for a service that must run once; not %q. For a number "+
				"of instances, write count = 3.",
				core.InstancesSingle, v.AsString()), rng)
	}
}

// single rejects settings that a service that must run once cannot have.
func (s *serviceChecker) single(d *core.Declared) {
	if !d.Spec.Single {
		return
	}
	if d.Count > 1 {
		s.fault("Must run once",
			fmt.Sprintf("%s, so its count must be 1, or 0 to stop it; not %d.", singleBecause(&d.Spec), d.Count), "count")
	}
	if d.Scale != nil && d.Scale.Max > 1 {
		s.fault("Must run once", fmt.Sprintf("%s, so max must be 1, not %d.", singleBecause(&d.Spec), d.Scale.Max),
			"scale", "max")
	}
	if strategy := d.Spec.Rollout.Strategy; strategy != core.StrategyRecreate {
		s.fault("Must run once",
			fmt.Sprintf("%s, so its strategy must be %q, which is the default. With %q, the old and the new revision "+
				"would run at the same time.",
				singleBecause(&d.Spec), core.StrategyRecreate, strategy), "rollout", "strategy")
	}
}

// recreate checks the attributes of the strategy recreate.
func (s *serviceChecker) recreate(r *core.RolloutSpec) {
	if r.KeepPrevious != 0 {
		s.fault("Not for this strategy",
			fmt.Sprintf("keep_previous works only with the strategy %q. With %q, the previous revision stops before "+
				"the new one starts, and a rollback starts it again.",
				core.StrategyBlueGreen, core.StrategyRecreate), "rollout", "keep_previous")
	}
	s.duration("hold", r.Hold, time.Second, maxHold, "rollout", "hold")
	if r.StartDeadline != 0 {
		s.duration("start_deadline", r.StartDeadline, time.Second, 7*24*time.Hour, "rollout", "start_deadline")
	}
}
