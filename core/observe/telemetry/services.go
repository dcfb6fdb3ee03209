package telemetry

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

var (
	serviceWanted = gauge("instar_service_instances_wanted",
		"Instances of the active revision that are wanted. From the leader only.", "service")
	serviceRunning = gauge("instar_service_instances_running",
		"Running instances of the revisions that get requests, on reachable nodes. From the leader only.", "service")
	serviceHealthy = gauge("instar_service_instances_healthy",
		"Healthy and reachable instances of the revisions that get requests. From the leader only.", "service")
	serviceWarm = gauge("instar_service_instances_warm",
		"Healthy instances of the revision that is kept for a rollback. From the leader only.", "service")
	serviceRevision = gauge("instar_service_active_revision",
		"Number of the revision that gets the requests. From the leader only.", "service")
	serviceUnplaced = gauge("instar_service_instances_unplaced",
		"Instances that the count or the load needs, and that no target has room for. From the leader only.", "service")
	serviceHeld = gauge("instar_service_waits_for_node",
		"1 for the node that is down and that a service waits for: an instance that must not run twice may still run "+
			"there, or its volume is there. From the leader only.", "service", "node")
	serviceFailures = gauge("instar_service_consecutive_failures",
		"How many times in a row instances have failed. Replacements wait longer each time. From the leader only.", "service")

	instances = gauge("instar_instances", "Instances by node and phase. From the leader only.", "node", "phase")

	rolloutPhase = gauge("instar_rollout_phase",
		"1 for the phase that a service's newest rollout is in; other phases are left out. From the leader only.",
		"service", "phase")
	rolloutPhaseAt = gauge("instar_rollout_phase_start_timestamp_seconds",
		"When a service's newest rollout has entered its phase. From the leader only.", "service")
)

var phases = []core.InstancePhase{
	core.InstancePlaced, core.InstanceCreating, core.InstanceRunning, core.InstanceDraining,
	core.InstanceDestroying, core.InstanceFailed, core.InstanceLost, core.InstanceGone,
}

// instanceCount counts the instances of one service.
type instanceCount struct {
	service                core.Service
	warmRevision           int   // is kept for a rollback
	serving                []int // revisions that get requests in addition to the active one
	running, healthy, warm int
}

// addServices adds the services with their rollouts, and the instances. It goes through the instances only once.
func (o output) addServices(view *state.View) {
	counts := map[string]*instanceCount{}
	for name, svc := range state.Services.All(view) {
		c := &instanceCount{service: svc, warmRevision: svc.Previous}
		counts[name] = c
		o.add(serviceWanted, float64(svc.Count), name)
		o.add(serviceRevision, float64(svc.Active), name)
		if svc.Backoff != nil {
			o.add(serviceFailures, float64(svc.Backoff.Failures), name)
		} else {
			o.add(serviceFailures, 0, name)
		}
		unplaced := 0
		for _, lack := range []*core.Unplaced{svc.Unplaced, svc.Unmet} {
			if lack != nil {
				unplaced += lack.Instances
			}
		}
		o.add(serviceUnplaced, float64(unplaced), name)
		if held, is := state.HeldBy(view, &svc); is {
			o.add(serviceHeld, 1, name, held.Node.Node)
		}
		r, there := state.Rollouts.Get(view, core.RolloutID(name, svc.Rollouts))
		if !there {
			continue
		}
		o.add(rolloutPhase, 1, name, r.Phase.String())
		o.addTime(rolloutPhaseAt, r.PhaseAt, name)
		c.serving = r.ServeToo()
		if c.warmRevision == 0 && !r.Phase.Over() {
			c.warmRevision = r.From
		}
	}
	o.addInstances(view, counts)
	for name, c := range counts {
		o.add(serviceRunning, float64(c.running), name)
		o.add(serviceHealthy, float64(c.healthy), name)
		o.add(serviceWarm, float64(c.warm), name)
	}
}

// addInstances adds the instances by node and phase, and counts them by service.
func (o output) addInstances(view *state.View, services map[string]*instanceCount) {
	nodes, standings := map[string]map[core.InstancePhase]int{}, state.StandingsOf(view)
	for name := range state.Nodes.All(view) {
		nodes[name] = map[core.InstancePhase]int{}
	}
	for _, inst := range state.Instances.All(view) {
		if inst.Run != "" {
			continue // runs a task, and gets no requests
		}
		status, reported := standings.Of(&inst)
		if !reported {
			status.Phase = core.InstancePlaced
		}
		if nodes[inst.Node] == nil {
			nodes[inst.Node] = map[core.InstancePhase]int{}
		}
		nodes[inst.Node][status.Phase]++
		if c := services[inst.Service]; c != nil && inst.Desired == core.DesiredRun {
			c.add(inst.Revision, &status)
		}
	}
	for node, counts := range nodes {
		for _, phase := range phases {
			o.add(instances, float64(counts[phase]), node, phase.String())
		}
	}
}

func (c *instanceCount) add(revision int, status *state.Standing) {
	switch {
	case revision == c.service.Active, slices.Contains(c.serving, revision):
		if status.Runs {
			c.running++
		}
		if status.Healthy {
			c.healthy++
		}
	case revision == c.warmRevision && status.Healthy:
		c.warm++
	}
}
