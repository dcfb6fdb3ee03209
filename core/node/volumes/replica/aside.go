package replica

import (
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// whyReplaced returns why a copy has writes that its volumes may lack; empty: a round may overwrite it. identities are
// those of the current directories, as far as they are known.
func (n *Node) whyReplaced(r state.Reader, held *volumedir.Held, identities map[string]string) string {
	var verdict keep.Verdict
	for _, v := range n.cfg.Dir.HeldVolumes(held) {
		facts, _ := state.VolumeToKeep(r, v.ID())
		seen := keep.Seen{Presence: keep.Present, Identity: identities[v.ID()]}
		verdict = safer(verdict, keep.Decide(n.copyData(held, v), facts, seen))
	}
	return verdict.Reason
}

// protect sets the whole copy aside if the round would destroy writes that only it has (I15). The copy is empty then.
func (h *holder) protect(ctx context.Context, held *volumedir.Held, identities map[string]string) error {
	reason := h.whyReplaced(h.view(), held, identities)
	if reason == "" {
		return nil
	}
	return h.startAnew(ctx, held, volumedir.Note{Reason: reason})
}

// startAnew sets the whole copy aside, and leaves an empty one.
func (h *holder) startAnew(ctx context.Context, held *volumedir.Held, note volumedir.Note) error {
	if err := h.setCopyAside(ctx, held, note); err != nil {
		return err
	}
	clear(h.marks)
	*held = volumedir.Held{}
	h.locked(func() { h.held = *held })
	return nil
}

// setCopyAside turns a copy into one volume snapshot for each service.
func (n *Node) setCopyAside(ctx context.Context, held *volumedir.Held, note volumedir.Note) error {
	paths := map[string]map[string]string{}
	for _, v := range n.cfg.Dir.HeldVolumes(held) {
		if paths[v.Service] == nil {
			paths[v.Service] = map[string]string{}
		}
		paths[v.Service][v.Name] = n.cfg.Dir.ReplicaSlots(v).Path(held.Slot)
	}

	note.Reason, note.Taken = "it was a copy, and "+note.Reason, held.Taken
	for service := range paths {
		if err := n.setAside(ctx, service, paths[service], note); err != nil {
			return err
		}
	}
	return n.cfg.Dir.ForgetHeld(held.Service)
}

// setTransfersAside keeps the first copy of each move whose source has died.
func (n *Node) setTransfersAside(ctx context.Context, r state.Reader) (err error) {
	paths := map[string]map[string]string{}
	for _, in := range n.cfg.Dir.AllIncoming() {
		move, _ := state.VolumeMoveOf(r, in.Service)
		if move.Name != in.Move || !state.HasLostSource(r, &move, core.NodeDown) {
			continue
		}
		if paths[in.Service] == nil {
			paths[in.Service] = map[string]string{}
		}
		paths[in.Service][in.Volume] = n.cfg.Dir.Incoming(in)
	}

	note := volumedir.Note{Reason: "a move lost its source; the files may be from different moments"}
	for service := range paths {
		if err := n.setAside(ctx, service, paths[service], note); err != nil {
			return err
		}
		for _, path := range paths[service] {
			err = errors.Join(err, durable.RemoveTree(path))
		}
	}
	return err
}

func (n *Node) setAside(ctx context.Context, service string, paths map[string]string, note volumedir.Note) error {
	n.settingAside.Lock()
	defer n.settingAside.Unlock()
	if err := n.cfg.Dir.SetAside(ctx, service, paths, note); err != nil {
		n.cfg.Logger.Warn("data that the volume may lack stays where it is", "service", service, "error", err)
		return err
	}

	n.cfg.Logger.Warn("set data aside as a volume snapshot", "service", service, "reason", note.Reason)
	select {
	case n.wake <- struct{}{}:
	default:
	}
	return nil
}

// findUnlisted returns the volume snapshots on the disk that the store does not know.
func (n *Node) findUnlisted(r state.Reader) (unlisted []core.VolumeSnapshot) {
	if !state.HasLevel(r, core.LevelKeeping) || !n.settingAside.TryLock() { // setAside wakes Run afterwards
		return nil
	}
	defer n.settingAside.Unlock()

	for _, s := range n.cfg.Dir.AllSnapshots() {
		if n.isUnlisted(r, &s) {
			unlisted = append(unlisted, s)
		}
	}
	return unlisted
}

func (n *Node) isUnlisted(r state.Reader, s *core.VolumeSnapshot) bool {
	isValid := core.CheckName("service", s.Service) == nil && core.CheckName("snapshot", s.Name) == nil
	isReported := state.VolumeStatuses.Seq(r, core.VolumeStatusID(n.cfg.Node, s.Service, s.Name)) != 0
	return isValid && !isReported && state.VolumeSnapshots.Seq(r, s.ID()) == 0
}

// reportUnlisted asks the leader to list volume snapshots, so that an operator can see, restore and remove them.
func (n *Node) reportUnlisted(ctx context.Context, unlisted []core.VolumeSnapshot) (failures error) {
	meta := core.Meta{Principal: "agent:" + n.cfg.Node, Verb: string(core.VerbAgentReport), Origin: n.cfg.Node}
	for _, s := range unlisted {
		note, volumes, err := n.cfg.Dir.DescribeSnapshot(&s)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}

		_, err = n.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
			if n.isUnlisted(tx, &s) && n.cfg.Dir.CheckSnapshot(s.Service, s.Name) == nil {
				state.VolumeStatuses.Put(tx, core.VolumeStatusID(n.cfg.Node, s.Service, s.Name), core.VolumeStatus{
					Format: core.Format, Node: n.cfg.Node, Service: s.Service, Job: s.Name, State: core.VolumeAbandoned,
					Volumes: volumes, Found: note.Reason, Taken: note.Taken.UTC().Round(0), At: time.Now().UTC().Round(0),
					Newer: note.Newer,
				})
			}
			return nil
		})
		failures = errors.Join(failures, err)
	}
	return failures
}
