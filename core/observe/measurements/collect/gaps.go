package collect

import (
	"cmp"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
)

// gaps has what the last answer of each compute target lacks, by the target's id.
type gaps struct {
	mu       sync.Mutex
	byTarget map[string]gap
}

type gap struct {
	failure  string            // of the whole call
	noMemory map[string]string // by instance that has a sample; empty: the sample is complete
}

func (g *gaps) note(t *core.Target, samples []sdk.Usage, failure string) {
	latest := gap{failure: failure, noMemory: make(map[string]string, len(samples))}
	for _, s := range samples {
		latest.noMemory[s.ID] = ""
		if s.Memory <= 0 {
			latest.noMemory[s.ID] = cmp.Or(s.NoMemory, "the driver "+t.Driver+" reports no memory")
		}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byTarget == nil {
		g.byTarget = map[string]gap{}
	}
	g.byTarget[t.ID()] = latest
}

// why says why a measure of a healthy instance is unknown. A new instance may lack its first sample.
func (g *gaps) why(t *core.Target, status *core.InstanceStatus, m core.ScaleMeasure) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	latest, hasAnswered := g.byTarget[t.ID()]
	noMemory, hasSample := latest.noMemory[status.ID]

	switch {
	case latest.failure != "" || !hasAnswered:
		return latest.failure
	case !hasSample && time.Since(status.HealthySince) > bridged:
		return "the driver " + t.Driver + " has no sample of " + status.ID
	case m == core.MeasureMemory:
		return noMemory
	}
	return ""
}

// Unmeasured says, by service, why this node does not know a usage by which the service scales (I16).
func (c *Collector) Unmeasured() map[string]string {
	view, own := c.cfg.State.View(), c.cfg.Drivers.Targets()
	out := map[string]string{}
	for id, inst := range state.Instances.By(view, state.ByNode, c.cfg.Node) {
		scaling, _ := state.Scalings.Get(view, inst.Service)
		for _, m := range []core.ScaleMeasure{core.MeasureMemory, core.MeasureCPU} {
			if !support.ScalesBy(&scaling.Spec, m) || inst.Desired != core.DesiredRun {
				continue
			}

			status, _ := state.InstanceStatuses.Get(view, id)
			t, _ := targets.Find(own, core.LeaseID(core.DriverCompute, inst.Driver, inst.Target))
			why := cmp.Or(support.WhyNoUsage(view, c.cfg.Node, &t), c.gaps.why(&t, &status, m))
			if why != "" && status.Healthy {
				out[inst.Service] = "its " + string(m) + " usage is unknown: " + why
			}
		}
	}
	return out
}
