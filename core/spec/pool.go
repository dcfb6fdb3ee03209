package spec

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

const (
	notForPool = "Not for a pool"
	// maxPoolName leaves room for the rest of an instance's id, which is the name of its node.
	maxPoolName = 50
)

// pool rejects what a pool of machines cannot have, and what a service in a pool cannot.
func (s *serviceChecker) pool(d *core.Declared) {
	if !d.Spec.NodePool {
		s.inPool(&d.Spec)
		return
	}

	for _, part := range []struct {
		isThere    bool
		name, text string
	}{
		{len(d.Spec.Routes) > 0, "route", "Requests go to the services that run on its machines."},
		{len(d.Spec.Volumes) > 0, "volume", "Its machines hold no data."},
		{len(d.Spec.Tasks) > 0, "task", "Only a service on its machines can have tasks."},
		{d.Spec.Ensemble != nil, "ensemble", "Its machines are workers, which do not vote."},
		{d.Spec.Single || d.Spec.EveryNode, "instances", "It has a count, or a scale block."},
		{d.Spec.MayComplete, "may_complete", "A machine must keep running."},
		{core.PoolsOf(d.Spec.Constraints) != nil, "constraint", "Its machines cannot run in a pool."},
	} {
		if part.isThere {
			s.fault(notForPool, fmt.Sprintf("A service with node_pool cannot have this %s. %s", part.name, part.text), part.name)
		}
	}
	if d.Spec.Rollout.Strategy != core.StrategyRolling {
		s.fault(notForPool, `Machines are replaced one after the other, so the strategy must be "rolling", which is the `+
			"default.", "rollout", "strategy")
	}
	if len(d.Name) > maxPoolName {
		s.fault("Too long", fmt.Sprintf("The name of a pool has at most %d characters, because the names of its "+
			"machines begin with it.", maxPoolName), "name")
	}
}

// inPool rejects data on machines, which would end with them.
func (s *serviceChecker) inPool(spec *core.Spec) {
	pools := core.PoolsOf(spec.Constraints)
	if pools == nil {
		return
	}
	for _, v := range spec.Volumes {
		if isOfMachine := v.Source != "" && v.ReadOnly; !isOfMachine {
			s.fault("Data in a pool", fmt.Sprintf("The machines of the pool %q are replaced without their disks, so "+
				"volume %q would be lost. Remove the volume, or the constraint.", pools[0], v.Name), "volume", v.Name)
		}
	}
}

// fit checks a target with the measure fit.
func (c *scaleChecker) fit(t *core.ScaleTarget) {
	isZero := func(bound *int) bool { return bound != nil && *bound == 0 }
	canBeEmpty := c.Min == 0 || slices.ContainsFunc(c.Schedules, func(s core.ScaleSchedule) bool {
		return isZero(s.Min) || isZero(s.Max)
	})
	switch {
	case !c.spec.NodePool:
		c.wrong("Nothing to measure", "The measure fit is only for a service with node_pool = true.", "target", t.Name)
	case t.Value != 1:
		c.wrong("Not for this measure", "The measure fit takes no value. Remove it.", "target", t.Name, "value")
	case canBeEmpty:
		c.wrong("Out of range", "With the measure fit, min and max must be at least 1, also in schedules. The pool "+
			"learns from a machine what fits on another one.", "min")
	}
}
