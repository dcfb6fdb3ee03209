package state

import "github.com/instarhq/instar/core"

// RunsAlone reports whether other instances must not start while this one may run: its service must run once, or a
// rollout ends the old revision before it starts the next one. An instance that is gone, or has not started, does not
// prevent others.
func RunsAlone(r Reader, inst *core.Instance) bool {
	status, _ := InstanceStatuses.Get(r, inst.ID)
	if inst.Waits || inst.Run != "" || status.Phase == core.InstanceGone {
		return false
	}
	if _, shared := Leases.Get(r, core.LeaseID(core.DriverCompute, inst.Driver, inst.Target)); shared {
		return false // another node acts for it
	}
	if rev, _ := Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision)); rev.Spec.Single {
		return true
	}
	svc, _ := Services.Get(r, inst.Service)
	newest, _ := Rollouts.Get(r, core.RolloutID(inst.Service, svc.Rollouts))
	return newest.Recreate && !newest.Phase.Over()
}

// Held is what a service cannot do without, and is on a node that is down: one of the two is set.
type Held struct {
	Node     core.NodeStatus
	Instance string // it may still run there, and another one must not run beside it
	Volume   string // its data is on it
}

// HeldBy returns the node for which a service waits; false: none.
func HeldBy(r Reader, svc *core.Service) (Held, bool) {
	if svc.Count == 0 {
		return Held{}, false
	}
	for id, inst := range Instances.By(r, ByService, svc.Name) {
		if node, is := isDown(r, inst.Node); is && RunsAlone(r, &inst) {
			return Held{Node: node, Instance: id}, true
		}
	}
	rev, _ := Revisions.Get(r, core.RevisionID(svc.Name, svc.Revision))
	for i := range rev.Spec.Volumes {
		vol, there := Volumes.Get(r, rev.Spec.Volumes[i].ID(svc.Name))
		if there && vol.Exists() && rev.Spec.Volumes[i].StaysOnNode() {
			if node, is := isDown(r, vol.Node); is {
				return Held{Node: node, Volume: vol.ID()}, true
			}
		}
	}
	return Held{}, false
}

func isDown(r Reader, node string) (core.NodeStatus, bool) {
	member, joined := Members.Get(r, node)
	status, known := NodeStatuses.Get(r, node)
	if IsUnknownNode(r, node) {
		return core.NodeStatus{Node: node}, true
	}
	return status, known && status.State == core.NodeDown && (!joined || member.State != core.MemberRemoved)
}

// IsUnknownNode reports whether instances are on a node of which nothing else is known, because a single node was
// restored under another name.
func IsUnknownNode(r Reader, node string) bool {
	if Members.Seq(r, node) != 0 || Nodes.Seq(r, node) != 0 || NodeStatuses.Seq(r, node) != 0 {
		return false
	}
	for range Instances.By(r, ByNode, node) {
		return true
	}
	return false
}

// LostVolume returns a volume of a service whose node is not in the cluster any more. Its data is lost, unless there is
// a snapshot.
func LostVolume(r Reader, svc *core.Service) (core.Volume, bool) {
	rev, _ := Revisions.Get(r, core.RevisionID(svc.Name, svc.Revision))
	for i := range rev.Spec.Volumes {
		vol, there := Volumes.Get(r, rev.Spec.Volumes[i].ID(svc.Name))
		if there && vol.Exists() && rev.Spec.Volumes[i].StaysOnNode() && Nodes.Seq(r, vol.Node) == 0 {
			return vol, svc.Count > 0
		}
	}
	return core.Volume{}, false
}
