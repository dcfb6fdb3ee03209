package state

import (
	"time"

	"github.com/instarhq/instar/core"
)

// Standings has the current state of instances. An agent's report counts only while the node answers, and an instance
// is healthy only if requests can reach it. Status, metrics and alerts all use Standings, so none of them calls an
// unreachable instance healthy.
type Standings struct {
	nodeStandings
	reader       Reader
	restored     bool // a restore waits for its approval: only instances that were found count
	reachability *reachability
}

// nodeStandings is the part of Standings that is the same for all services.
type nodeStandings struct {
	offline map[string]string     // by node: why the reports of its agent do not count
	shared  map[string]core.Lease // by id: of shared targets, whose instances do not depend on a node
	partial bool                  // a node that answers cannot reach all others
}

// Standing is the current state of an instance.
type Standing struct {
	core.InstanceStatus
	Runs bool // it runs, and its node answers
}

// StandingsOf returns the standings of all instances in a view.
func StandingsOf(r Reader) *Standings {
	s := &Standings{reader: r, nodeStandings: derivedStandings.Of(r)}
	s.restored = IsFrozen(r)
	s.reachability = &reachability{reader: r, offline: s.offline, partial: s.partial, found: map[string][]core.Node{}}
	return s
}

var derivedStandings = Derive(readNodeStandings, core.KindNodeStatus, core.KindMember, core.KindLease, core.KindNode)

func readNodeStandings(r Reader) nodeStandings {
	s := nodeStandings{offline: map[string]string{}, shared: map[string]core.Lease{}}
	for name, status := range NodeStatuses.All(r) {
		if status.State != core.NodeReady {
			s.offline[name] = "node " + name + " is " + status.Text()
		}
	}
	for name, m := range Members.All(r) {
		if m.State == core.MemberRemoved {
			s.offline[name] = "node " + name + " is removed from the cluster"
		}
	}
	for id, lease := range Leases.All(r) {
		s.shared[id] = lease
	}
	for name, node := range Nodes.All(r) {
		s.partial = s.partial || s.offline[name] == "" && len(node.Unreached) > 0
	}
	return s
}

// Of returns the standing of an instance; false if its agent has not reported it yet.
func (s *Standings) Of(inst *core.Instance) (Standing, bool) {
	status, reported := InstanceStatuses.Get(s.reader, inst.ID)
	if !reported {
		return Standing{}, false
	}
	running := status.Phase >= core.InstanceRunning && !status.Phase.Over()
	why := ""
	if running {
		why = s.whyUnknown(inst)
	}
	if why != "" {
		status.Unhealthy = why
	}
	runs := running && why == ""
	if runs && status.Healthy {
		why = s.reachability.whyUnreachable(inst, &status)
		if s.shared[core.LeaseID(core.DriverCompute, inst.Driver, inst.Target)].Paused {
			why = "its health is unknown: its target is paused since a restore"
		}
		if why != "" {
			status.Healthy, status.Unhealthy = false, why
		}
	}
	status.Healthy = status.Healthy && runs
	if !status.Healthy {
		status.HealthySince = time.Time{}
	}
	return Standing{InstanceStatus: status, Runs: runs}, true
}

// whyUnknown returns the reason why the last report of an instance does not count; empty if it does.
func (s *Standings) whyUnknown(inst *core.Instance) string {
	lease := core.LeaseID(core.DriverCompute, inst.Driver, inst.Target)
	if s.restored || s.shared[lease].Paused {
		found, ok := Findings.Get(s.reader, core.FindingID(inst.Node, inst.Driver, inst.Target, inst.ID))
		switch {
		case !ok:
			return "the cluster was restored, and this instance has not been found yet"
		case found.Class == core.ClassMissing:
			return "the cluster was restored, and this instance is not there"
		}
		return found.Unhealthy
	}
	if _, shared := s.shared[lease]; shared {
		return ""
	}
	return s.offline[inst.Node]
}
