package rollout

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Data describes the volumes of a service.
type Data struct {
	Volumes  []core.Volume        // without removed ones, sorted by name
	Snapshot *core.VolumeSnapshot // taken by the newest rollout; nil: none
	Restore  *core.VolumeRestore  // requested with the newest rollout; nil: none
	Names    []string             // of all snapshots
	// Busy says which snapshot, restore or session must end before an instance starts; empty: none.
	Busy string
	// Restoring: a restore is about to replace the data.
	Restoring bool
	// Moves: the service stops for a move, after its callers that move, too.
	Moves bool
	// Filling: it is a copy, and gets the data of its original.
	Filling bool
	// FencedNode is the node that a failover leaves since FencedSince, if guards will kill the instances there.
	FencedNode  string
	FencedSince time.Time
}

// fencedTrafficFor is how long an instance keeps its traffic in a failover. A node that has only had a hiccup is back
// by then. Later writes would be acknowledged, and then lost.
const fencedTrafficFor = 5 * time.Second

// isFencedOff reports whether an instance gets no requests, because a failover will discard what it writes. This is an
// exception from I10: requests wait for the next instance, as in a recreate.
func (p *planner) isFencedOff(i int) bool {
	if p.v.Data.FencedNode == "" || p.v.Instances[i].Node != p.v.Data.FencedNode {
		return false
	}

	from := p.v.Data.FencedSince.Add(fencedTrafficFor)
	if p.now.Before(from) {
		p.wakeAt(from)
		return false
	}
	return true
}

// isPaused reports whether all instances of a revision must be replaced at once, because its shared volumes are copied.
// The planner prepares the new ones. The old ones stop when they are core.Instance.Interrupted, which is decided for
// all services that have the volumes.
func (p *planner) isPaused(revision int) bool {
	return p.v.Data.Busy != "" && p.v.spec(revision).SharesData()
}

// holdsForData reports whether requests wait while a revision has no instance, because that may be a pause or the start
// after one. A service that scales to zero has its own limits for a start.
func (p *planner) holdsForData(revision int) bool {
	return p.isPaused(revision) || p.v.spec(revision).SharesData() && !p.v.canScaleToZero()
}

// prepareSuccessors asks for instances of a paused revision. They need no surge, because they start after all others.
func (p *planner) prepareSuccessors(revision, count int) {
	if r := p.currentRollout(); r != nil && r.Phase == core.RolloutRetiring && revision == r.From {
		return // it is only warm, and must not take the room of those that serve
	}
	c := Create{Revision: revision, Count: count, Waits: true}
	for i := range p.v.Instances {
		if inst := &p.v.Instances[i]; !inst.Waits {
			c.After = append(c.After, inst.ID)
		}
	}
	p.out.Create = append(p.out.Create, p.avoidFailedNodes(c)...)
}

// prepareSnapshot requests a snapshot of the volumes that declare one before each rollout. It reports whether the old
// instance may end, which is when the node has checked its free space. The data is copied after the old instance has
// ended and before the new one starts.
func (p *planner) prepareSnapshot(r *core.Rollout) (ready bool, failure *core.Failure) {
	s := p.v.Data.Snapshot
	if s == nil && p.v.Data.Filling {
		return true, nil // the data that it would save is missing, or discarded
	}
	if s == nil {
		s = p.newSnapshot(r)
		if s == nil {
			return true, nil
		}
		p.out.Snapshot = s
	}
	if s.State == core.VolumeWaiting {
		p.wait("node %s to look whether there is room for the snapshot %s", s.Node, s.ID())
	}
	return s.State != core.VolumeWaiting, p.dataFailure()
}

// dataFailure returns why the new revision must not start: its snapshot or restore has failed. nil: neither has.
func (p *planner) dataFailure() *core.Failure {
	s, r := p.v.Data.Snapshot, p.v.Data.Restore
	isUnsaved, isUnrestored := s != nil && s.State == core.VolumeFailed, r != nil && r.State == core.VolumeFailed
	followsRestore := isUnrestored && s != nil && s.Renamed
	switch {
	case isUnsaved && !followsRestore:
		return &core.Failure{Message: fmt.Sprintf("snapshot %s of its volumes: %s", s.ID(), s.Failure)}
	case isUnrestored:
		return &core.Failure{Message: fmt.Sprintf("its data does not come back from snapshot %s: %s", r.Snapshot, r.Failure)}
	}
	return nil
}

// newSnapshot returns the snapshot object of a rollout; nil if no existing volume declares snapshots.
func (p *planner) newSnapshot(r *core.Rollout) *core.VolumeSnapshot {
	s := &core.VolumeSnapshot{
		Format: core.Format, Service: r.Service, Name: RolloutSnapshot(r), Revision: r.From, Rollout: r.ID(),
		Reason: fmt.Sprintf("before revision %d", r.To), State: core.VolumeWaiting, Created: p.now,
		Purpose: core.PurposeRollout,
	}
	for n := 2; slices.Contains(p.v.Data.Names, s.Name); n++ { // a deleted service has left a snapshot with this name
		s.Name = fmt.Sprintf("%s-%d", RolloutSnapshot(r), n)
	}
	for i := range p.v.Data.Volumes {
		vol := &p.v.Data.Volumes[i]
		declaresSnapshot := func(v core.VolumeSpec) bool { return v.Name == vol.Name && v.Snapshot }
		if !slices.ContainsFunc(p.v.spec(r.To).Volumes, declaresSnapshot) &&
			!slices.ContainsFunc(p.v.spec(r.From).Volumes, declaresSnapshot) {
			continue
		}
		if s.Node == "" {
			s.Node = vol.Node
		}
		if vol.Node == s.Node && vol.Source == "" && !vol.IsAdopting() {
			s.Volumes = append(s.Volumes, core.VolumeCopy{Name: vol.Name, Number: vol.Number})
		}
	}
	if len(s.Volumes) == 0 {
		return nil
	}
	return s
}

// RolloutSnapshot returns the name of the snapshot that a rollout takes.
func RolloutSnapshot(r *core.Rollout) string { return fmt.Sprintf("r%d", r.Number) }
