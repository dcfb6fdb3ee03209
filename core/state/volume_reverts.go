package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// RevertOf returns why the volumes of a service and its group are held; nil: they are not.
func RevertOf(r Reader, service string) *core.VolumeRevert {
	g, _ := ReplicatedOf(r, service)
	for _, name := range g.Volumes {
		if vol, _ := Volumes.Get(r, name.ID()); vol.Reverted != nil {
			return vol.Reverted
		}
	}
	return nil
}

// CheckNotReverted returns an error while the volumes of a service are older than a copy. Its hint names the choice.
func CheckNotReverted(r Reader, service string) *core.Error {
	revert := RevertOf(r, service)
	if revert == nil {
		return nil
	}

	g, _ := ReplicatedOf(r, service)
	err := core.Errorf(core.CodeConflict, "service %s is held: its volumes on %s have gone back in time, and are older "+
		"than %s", service, g.Node, revert.Text()).WithObject(core.KindService, service)
	accept := "to go on with the older data: `instar volume accept " + g.Service + "`"

	newer := slices.DeleteFunc(g.Replicas(r), func(c core.VolumeReplica) bool { return !revert.IsNewerOn(c.Node) })
	answers := func(c core.VolumeReplica) bool { return WhyUnavailable(r, c.Node, core.NodeUnreachable) == "" }
	switch {
	case len(newer) == 0:
		return err.WithHint("the cluster does not have that copy any more; %s", accept)
	case !slices.ContainsFunc(newer, answers):
		return err.WithHint("to get the newer data, bring node %s back; %s", newer[0].Node, accept)
	}
	return err.WithHint("to go on with the newer data: `%s`; %s. Each sets the other data aside",
		core.Command("volume failover", g.Service), accept)
}

// ReportRevert is how the node of some volumes tells the leader that a copy is newer.
func ReportRevert(tx *Tx, replica *core.VolumeReplica, taken, now time.Time) {
	id, job := revertReport(tx, replica)
	revert := RevertOf(tx, replica.Service)
	isKnown := revert != nil && revert.IsNewerOn(replica.Node)
	if !isKnown && VolumeStatuses.Seq(tx, id) == 0 {
		VolumeStatuses.Put(tx, id, core.VolumeStatus{
			Format: core.Format, Node: replica.Source, Service: replica.Service, Job: job, State: core.VolumeFailed,
			Taken: taken.UTC().Round(0), At: now.UTC().Round(0),
		})
	}
}

// TakeRevertReport deletes the report that a copy is newer, and returns it. It ignores a report from before an
// operator's choice.
func TakeRevertReport(tx *Tx, replica *core.VolumeReplica) (core.NewerCopy, bool) {
	id, job := revertReport(tx, replica)
	report, _ := VolumeStatuses.Get(tx, id)
	VolumeStatuses.Delete(tx, id)
	return core.NewerCopy{Node: replica.Node, Taken: report.Taken}, report.Job == job
}

// revertReport returns the id of a report, and a job that changes with each choice of an operator.
func revertReport(r Reader, replica *core.VolumeReplica) (id, job string) {
	name := "revert." + replica.Node // no snapshot, restore or move has such a name
	choices := 0
	for _, v := range replica.Volumes {
		vol, _ := Volumes.Get(r, v.ID())
		choices += vol.Number + vol.Accepted
	}
	return core.VolumeStatusID(replica.Source, replica.Service, name), fmt.Sprint(name, ".", choices)
}
