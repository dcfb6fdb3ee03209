package admission

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// checkFailover refuses an automatic failover in a cluster that is too small for it, and says what copies cost.
func checkFailover(r state.Reader, p *Proposal) error {
	c := newSharing(r, p)
	for s := range p.changes {
		wanted, _ := s.Spec.Replication()
		if !isReplacing(*s) {
			continue
		}
		c.warnOfFencing(s)
		if wanted.Copies < 2 {
			continue
		}
		before, _ := state.ServingSpec(r, s.Name).Replication()
		voters := max(1, state.CountVoters(r))
		if wanted.Failover == core.FailoverAuto && before.Failover != core.FailoverAuto && voters < core.MinFailoverVoters {
			return core.Errorf(core.CodeConflict, `failover = "auto" of service %q needs %d voters, and the cluster has %d`,
				s.Name, core.MinFailoverVoters, voters).WithObject(core.KindService, s.Name).
				WithHint(`add voters, or set failover = "manual": with fewer, the stop of one voter would end the service`)
		}
		nodes := sortedSet(planning.NodesFor(c.r, s.Spec))
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return !state.CanTransfer(r, node) })
		if len(nodes) < wanted.Copies {
			p.warn(s.Name, "copies = %d needs as many members of a cluster that can run it and have rsync; found %s",
				wanted.Copies, english.Count(len(nodes), "member"))
		}
		way := s.Spec.SnapshotWay(state.AnyVolume)
		if way == core.SnapshotByRestart || way == core.SnapshotByTasks {
			p.warn(s.Name, "its copies are as after a power cut: they use neither a restart nor the tasks of snapshots, "+
				"and lack what the program keeps in memory")
		}
	}
	return nil
}

// warnOfFencing says that a service gives up I9, also if it only uses the volume of another one.
func (c *sharing) warnOfFencing(s *Proposed) {
	if len(s.Spec.Volumes) == 0 {
		return
	}
	owners := map[core.FailoverMode][]string{}
	for _, member := range c.groupOf(s.Name) {
		declared, _ := c.specOf(member).Replication()
		owners[declared.Failover] = append(owners[declared.Failover], member)
	}
	switch manual := owners[core.FailoverManual]; {
	case len(owners[core.FailoverAuto]) == 0:
	case len(manual) > 0:
		c.p.warn(s.Name, `services that share volumes fail over together, so failover = "auto" has no effect until the `+
			"volumes of %s have it, too", english.And(manual))
	default:
		c.p.warn(s.Name, `with failover = "auto" it does not outlast the control plane: its node kills it after %s `+
			"without a quorum or after a crash of instard, and %s after a stop of instard",
			core.Duration(core.FenceAfter), core.Duration(core.FenceAfterAway))
	}
}

// hasCopies reports whether a volume has an attribute for copies. Each of them needs copies.
func hasCopies(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.Copies != 0 })
}
