package replica

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// errKept makes Run sweep again soon.
var errKept = errors.New("data stays until enough other nodes have it")

// sweep deletes, keeps or sets aside the data on this node that the store does not place here.
func (n *Node) sweep(ctx context.Context, view func() *state.View) error {
	// The disk is read before the store, so the store knows of every directory that this node was asked to create.
	volumes, slots := n.cfg.Dir.AllVolumes(), n.cfg.Dir.AllSlots()
	r := view()
	found := len(n.findFormerCopies(r)) + len(n.findFormerVolumes(r, volumes)) + len(n.findUnusedSlots(r, slots))
	if found+len(n.findUnlisted(r)) == 0 {
		return nil
	}

	// After a switch, a copy is the only data. So an old view must not decide, and the volumes take their data first.
	agent, err := n.cfg.Agent()
	if err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	if err := n.cfg.Current(asking); err != nil {
		return err
	}
	r = view()
	if err := agent.AdoptVolumes(); err != nil {
		return err
	}
	n.syncHolders(ctx, r, view)

	for _, held := range n.findFormerCopies(r) {
		err = errors.Join(err, n.sweepCopy(ctx, r, &held))
	}
	for _, former := range n.findFormerVolumes(r, volumes) {
		err = errors.Join(err, n.sweepVolumes(ctx, r, agent, former))
	}
	for _, s := range n.findUnusedSlots(r, slots) {
		err = errors.Join(err, s.Delete(ctx))
	}
	return errors.Join(err, n.reportUnlisted(ctx, n.findUnlisted(r)))
}

// findFormerCopies returns the copies on the disk that have no record, without the volumes that another copy continues.
func (n *Node) findFormerCopies(r state.Reader) (former []volumedir.Held) {
	for _, held := range n.cfg.Dir.AllHeld() {
		if state.VolumeReplicas.Seq(r, core.VolumeReplicaID(held.Service, n.cfg.Node)) == 0 {
			held.Volumes = slices.DeleteFunc(held.Volumes, func(v core.VolumeName) bool { return n.copyState(r, v) != "" })
			former = append(former, held)
		}
	}
	return former
}

// copyState returns the state of the copy that this node must have of a volume; empty: none.
func (n *Node) copyState(r state.Reader, v core.VolumeName) core.ReplicaState {
	for _, replica := range state.VolumeReplicas.By(r, state.ByNode, n.cfg.Node) {
		if slices.ContainsFunc(replica.Volumes, func(copied core.VolumeName) bool { return copied.ID() == v.ID() }) {
			return replica.State
		}
	}
	return ""
}

// sweepCopy ends a former copy. Its slots are unused then.
func (n *Node) sweepCopy(ctx context.Context, r state.Reader, held *volumedir.Held) error {
	if held.IsUnreadable {
		return n.sweepUnreadable(r, held)
	}

	var verdict keep.Verdict
	for _, v := range n.cfg.Dir.HeldVolumes(held) {
		verdict = safer(verdict, n.judge(ctx, r, v.ID(), n.copyData(held, v)))
	}

	switch verdict.Action {
	case keep.Delete:
		c := n.claimOf(held)
		isNewer, err := n.isNewerThanSource(ctx, r, c)
		if err != nil {
			return err
		}
		if isNewer {
			return n.setCopyAside(ctx, held, newerNote(r, c))
		}
		return n.cfg.Dir.ForgetHeld(held.Service)
	case keep.SetAside:
		return n.setCopyAside(ctx, held, volumedir.Note{Reason: verdict.Reason})
	}
	return errKept
}

// sweepUnreadable ends a copy of which the whole slot is unknown (I16). All slots stay until its volumes are removed.
func (n *Node) sweepUnreadable(r state.Reader, held *volumedir.Held) error {
	if len(volumesOfGroup(r, held.Service)) > 0 {
		return nil
	}
	return n.cfg.Dir.ForgetHeld(held.Service)
}

func volumesOfGroup(r state.Reader, service string) (names []core.VolumeName) {
	for _, member := range state.VolumeGroup(r, service) {
		for _, vol := range state.Volumes.By(r, state.ByService, member) {
			if vol.Exists() {
				names = append(names, core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number})
			}
		}
	}
	return names
}

// findUnusedSlots returns those of some slots that have no whole copy, and that no round writes to or reads from.
func (n *Node) findUnusedSlots(r state.Reader, slots []volumedir.Slots) []volumedir.Slots {
	dir, used := n.cfg.Dir, map[volumedir.Slots]bool{}
	for _, replica := range state.VolumeReplicas.All(r) {
		for _, v := range replica.Volumes {
			switch n.cfg.Node {
			case replica.Node:
				used[dir.ReplicaSlots(v)] = true
			case replica.Source:
				used[dir.MirrorSlots(v, replica.Node)] = true
			}
		}
	}

	for _, held := range dir.AllHeld() {
		if held.IsUnreadable {
			held.Volumes = volumesOfGroup(r, held.Service)
		}
		for _, v := range held.Volumes {
			used[dir.ReplicaSlots(v)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(slots), func(s volumedir.Slots) bool { return used[s] })
}

// moment groups the directories that were the volumes of a service at the same time.
type moment struct {
	service string
	behind  int // the current number minus theirs
}

// findFormerVolumes returns those of some directories whose volume has another directory now. One whose volume the
// store does not know stays in its place, where the service finds it when it is applied again.
func (n *Node) findFormerVolumes(r state.Reader, present []core.VolumeName) map[moment][]core.VolumeName {
	former, claimed := map[moment][]core.VolumeName{}, state.ClaimedDirectories(r, n.cfg.Node)
	for _, v := range present {
		facts, current := state.VolumeToKeep(r, v.ID())
		isRemoved := keep.IsRemoved(v.Number, facts) // the agent deletes it
		if current.Exists() && !claimed[v] && !isRemoved {
			at := moment{v.Service, facts.Number - v.Number}
			former[at] = append(former[at], v)
		}
	}
	return former
}

// sweepVolumes ends the directories of one moment.
func (n *Node) sweepVolumes(ctx context.Context, r state.Reader, agent Agent, former []core.VolumeName) (err error) {
	var verdict keep.Verdict
	paths := map[string]string{}
	for _, v := range former {
		path := n.cfg.Dir.Volume(v.Service, v.Name, v.Number)
		if _, err := os.Lstat(path); err != nil { // it has just become a copy
			return err
		}
		if err := agent.CheckNoFormerWriter(ctx, v); err != nil {
			return err
		}
		paths[v.Name] = path
		verdict = safer(verdict, n.judge(ctx, r, v.ID(), keep.Data{Node: n.cfg.Node, Number: v.Number}))
	}

	if verdict.Action == keep.Keep {
		return errKept
	}
	if verdict.Action == keep.SetAside && mayHaveFiles(paths) {
		note := volumedir.Note{Reason: "it was the volume's directory, and " + verdict.Reason}
		if err := n.setAside(ctx, former[0].Service, paths, note); err != nil {
			return err
		}
	}

	for _, v := range former {
		err = errors.Join(err, n.cfg.Dir.DeleteVolume(v))
	}
	return err
}

func mayHaveFiles(paths map[string]string) bool {
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil || len(entries) > 0 {
			return true
		}
	}
	return false
}
