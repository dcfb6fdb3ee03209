package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// listFound lists the data that nodes have set aside as volume snapshots.
func (c *controller) listFound(ctx context.Context) error {
	for id, report := range state.VolumeStatuses.All(c.State.View()) {
		if report.Found == "" {
			continue
		}
		if err := c.update(ctx, report.Service, func(s *step) { s.acceptFound(id) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *step) acceptFound(id string) {
	report, there := state.VolumeStatuses.Get(s.tx, id)
	if !there {
		return
	}
	state.VolumeStatuses.Delete(s.tx, id)

	v := core.VolumeSnapshot{
		Format: core.Format, Service: report.Service, Name: report.Job, Node: report.Node,
		By: "agent:" + report.Node, Reason: "set aside: " + report.Found, Purpose: core.PurposeAbandoned, Abandoned: true,
		State: core.VolumeSaved, Created: s.now, Taken: report.Taken, Ended: s.now, Newer: report.Newer,
	}
	names := []string{v.Service, v.Name}
	for _, c := range report.Volumes {
		c.Number = 0 // the removal of the snapshot would delete the directory with that number
		v.Volumes, names = append(v.Volumes, c), append(names, c.Name)
	}

	// The names become paths on other nodes, and a node speaks only for itself.
	isInvalid := func(name string) bool { return core.CheckName("name", name) != nil }
	if slices.ContainsFunc(names, isInvalid) || id != core.VolumeStatusID(v.Node, v.Service, v.Name) {
		return
	}
	if state.VolumeSnapshots.Seq(s.tx, v.ID()) == 0 {
		s.putVolumeSnapshot(&v, core.VerbVolumeSaved, v.Reason)
	}
}
