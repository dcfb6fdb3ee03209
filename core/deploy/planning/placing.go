package planning

import (
	"cmp"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Request returns a request for places for new instances of a revision.
func Request(r state.Reader, service string, revision, count int, spec *core.Spec) place.Request {
	req := requestAnywhere(service, revision, count, spec)
	req.Volumes = volumeNodes(r, service, spec.Volumes)
	for i, v := range req.Volumes {
		req.Volumes[i].DespiteDrain = v.DespiteDrain && stoppingDrain(r, service, v.Node) == nil
	}
	for _, vol := range LocalPeers(r, service, spec) {
		req.Volumes = append(req.Volumes, place.Volume{Name: vol.ID(), Node: vol.Node})
	}
	if len(req.Volumes) == 0 && spec.SharesData() {
		requireGroupNode(r, &req)
	}
	if e := spec.Ensemble; e != nil && e.AllowTogether {
		req.Avoid = nodesOfOthers(r, service, e)
	} else {
		req.Apart = nodesOfOthers(r, service, e)
	}
	req.Avoid = append(req.Avoid, endingMachines(r, spec)...)
	return req
}

// requestAnywhere is Request without regard to volumes.
func requestAnywhere(service string, revision, count int, spec *core.Spec) place.Request {
	return place.Request{
		Service: service, Revision: revision, Count: count, Resources: spec.Reserved(),
		Driver: spec.Compute.Driver, Target: spec.Compute.Target, Constraints: spec.Constraints, Spread: spreadOf(spec),
	}
}

// RequestFor returns the request for the instances that the planner asks for.
func RequestFor(r state.Reader, service string, c rollout.Create, spec *core.Spec) place.Request {
	req := Request(r, service, c.Revision, c.Count, spec)
	req.After, req.Avoid, req.Node = c.After, append(req.Avoid, c.Avoid...), c.Node
	return req
}

// NodesFor returns the node of each target that has the driver of a spec and meets its constraints.
func NodesFor(r state.Reader, s *core.Spec) (nodes []string) {
	for _, t := range ComputeTargets(r) {
		if t.Driver == s.Compute.Driver && cmp.Or(s.Compute.Target, t.Name) == t.Name && t.Violation(s.Constraints) == "" {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

// Claim returns the resources that an instance reserves at its target.
func Claim(r state.Reader, inst *core.Instance) place.Claim {
	c := place.Claim{
		Key:     place.Key{Node: inst.Node, Driver: inst.Driver, Name: inst.Target},
		Service: inst.Service, Revision: inst.Revision,
	}
	if rev, ok := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision)); ok {
		c.Resources = rev.Spec.Reserved()
	}
	if inst.Run != "" { // instances of tasks are not spread
		c.Service = ""
		if inst.Desired != core.DesiredRun {
			c.Resources = core.Resources{} // it has ended
		}
	}
	return c
}
