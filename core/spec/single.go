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

// instances reads whether the service must run once, or once on each node.
func (s *serviceDecoder) instances() {
	v, rng, ok := s.value("instances", cty.String)
	if !ok {
		return
	}

	switch v.AsString() {
	case core.InstancesSingle:
		s.spec.Single = true
	case core.InstancesEveryNode:
		s.spec.EveryNode = true
		if s.given("count") {
			s.addError(onEveryNode, "The number of nodes is the count of this service. Remove count.", s.place("count"))
		}
	default:
		s.addError("Unknown value",
			fmt.Sprintf("The values of instances are %q, for a service that must run once, and %q; not %q. For a number "+
				"of instances, write count = 3.",
				core.InstancesSingle, core.InstancesEveryNode, v.AsString()), rng)
	}
}

const onEveryNode = "Runs on every node"

// everyNode rejects settings that a service with one instance on each node cannot have.
func (s *serviceChecker) everyNode(d *core.Declared) {
	if d.Scale != nil {
		s.fault(onEveryNode, "The number of nodes is the count of this service. Remove the scale block.", "scale")
	}
	if d.Spec.Single && exclusiveVolume(&d.Spec) == "" {
		s.fault(onEveryNode, "A service cannot also run once.", "instances")
	}
	for i := range d.Spec.Volumes {
		if v := &d.Spec.Volumes[i]; v.StaysOnNode() {
			s.fault(onEveryNode, fmt.Sprintf("Volume %q would be on one node only. For a directory that each node has, "+
				"set source, and shared or read_only.", v.Name), "volume", v.Name)
		}
	}

	const why = "On each node, the old instance ends before the new one starts, so "
	switch r := &d.Spec.Rollout; {
	case r.Strategy != core.StrategyRolling:
		s.fault(onEveryNode, why+`the strategy must be "rolling", which is the default.`, "rollout", "strategy")
	case !r.MaxSurge.None():
		s.fault(onEveryNode, why+"max_surge must be 0. max_unavailable sets the speed.", "rollout", "max_surge")
	}
}

// single rejects settings that a service that must run once, or once on each node, cannot have.
func (s *serviceChecker) single(d *core.Declared) {
	if d.Spec.EveryNode {
		s.everyNode(d)
		return
	}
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
