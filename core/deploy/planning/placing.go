package planning

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Request returns a request for places for new instances of a revision.
func Request(r state.Reader, service string, revision, count int, spec *core.Spec) place.Request {
	req := requestAnywhere(service, revision, count, spec)
	req.Volumes = volumeNodes(r, service, spec.Volumes)
	for _, vol := range LocalPeers(r, service, spec) {
		req.Volumes = append(req.Volumes, place.Volume{Name: vol.ID(), Node: vol.Node})
	}
	if len(req.Volumes) == 0 && spec.SharesData() {
		requireGroupNode(r, &req)
	}
	return req
}

// requestAnywhere is Request without regard to volumes.
func requestAnywhere(service string, revision, count int, spec *core.Spec) place.Request {
	return place.Request{
		Service: service, Revision: revision, Count: count, Resources: spec.Reserved(),
		Driver: spec.Compute.Driver, Target: spec.Compute.Target, Constraints: spec.Constraints, Spread: spec.Spread,
	}
}

// RequestFor returns the request for the instances that the planner asks for.
func RequestFor(r state.Reader, service string, c rollout.Create, spec *core.Spec) place.Request {
	req := Request(r, service, c.Revision, c.Count, spec)
	req.After, req.Avoid, req.Node = c.After, c.Avoid, c.Node
	return req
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
