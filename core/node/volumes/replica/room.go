package replica

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// ErrSourceFull is in the error of a round if the node of the volumes has no room to capture them.
var ErrSourceFull = errors.New("the node of the volumes keeps its room for applications")

// budgetedReader is a stream whose bytes are written to a disk. It ends before they take the reserve.
type budgetedReader struct {
	io.Reader
	budget *volumedir.Budget
	lack   error // why it has ended early
}

// Read implements io.Reader.
func (r *budgetedReader) Read(data []byte) (int, error) {
	n, err := r.Reader.Read(data)
	if n > 0 && r.lack == nil {
		r.lack = r.budget.Take(int64(n))
	}
	if r.lack != nil {
		return 0, r.lack
	}
	return n, err
}

// keepRoom deletes what rounds can make again, whenever a file system has only its reserve left (I17). A whole copy
// stays (I15): its holder reports the full disk, and the leader gives the copy to another node.
func (n *Node) keepRoom(ctx context.Context, view func() *state.View) {
	for next := time.Duration(0); retry.Pause(ctx, pulse.Within(next)) == nil; {
		next = time.Second
		for _, replica := range state.VolumeReplicas.All(view()) {
			if replica.Node != n.cfg.Node && replica.Source != n.cfg.Node {
				continue
			}
			for _, v := range replica.Volumes {
				next = min(next, n.giveWay(ctx, &replica, v))
			}
		}
	}
}

// giveWay frees room beside one volume of a copy, if that is needed. It returns when to look again.
func (n *Node) giveWay(ctx context.Context, replica *core.VolumeReplica, v core.VolumeName) time.Duration {
	place := filepath.Dir(string(n.cfg.Dir.ReplicaSlots(v)))
	lack := volumedir.CheckRoom(place, volumedir.Usage{})
	if !errors.Is(lack, volumedir.ErrNoRoom) {
		return volumedir.RoomLasts(place)
	}

	var hasDeleted bool
	var err error
	if replica.Source == n.cfg.Node {
		hasDeleted, err = n.deleteCaptures(ctx, v, replica.Node)
	} else if h := n.holderOf(replica.Service); h != nil {
		hasDeleted, err = h.deleteSpares(ctx, v, lack)
	}

	if err != nil {
		n.cfg.Logger.Debug("a copy cannot give up its room", "volume", v.ID(), "error", err)
	} else if hasDeleted {
		n.cfg.Logger.Warn("a copy has given up room for applications", "volume", v.ID(), "cause", lack)
	}
	if btrfs.IsUsable(place) {
		_ = btrfs.Reclaim(ctx, place) // else it only takes longer
	}
	return time.Second
}

// deleteCaptures deletes the mirror or the snapshots of a volume. A round that reads them fails.
func (n *Node) deleteCaptures(ctx context.Context, v core.VolumeName, peer string) (hasDeleted bool, err error) {
	slots := n.cfg.Dir.MirrorSlots(v, peer)
	if len(slots.List()) == 0 {
		return false, nil
	}

	// Without the volume, they are its newest data.
	if _, err := volumedir.Existing(n.cfg.Dir.Volume(v.Service, v.Name, v.Number)); err != nil {
		return false, err
	}
	return true, slots.Delete(ctx)
}

// deleteSpares deletes the slots of a volume that are not whole: the previous version, and what a round has begun.
func (h *holder) deleteSpares(ctx context.Context, v core.VolumeName, lack error) (hasDeleted bool, err error) {
	h.locked(func() { h.failure = lack })
	slots := h.cfg.Dir.ReplicaSlots(v)
	if _, spares := h.sortSlots(slots); len(spares) == 0 || !h.mayPull() {
		return false, nil
	}

	// A comparison would take the deletion for damage. It ends by itself on a full disk.
	if !h.verifying.TryLock() {
		return false, nil
	}
	defer h.verifying.Unlock()

	h.withoutRounds(func() {
		whole, spares := h.sortSlots(slots)
		vol, _ := state.Volumes.Get(h.view(), v.ID())
		mayBeLast := len(whole) == 0 && !h.SeesVolume(ctx, &vol)
		if mayBeLast || h.isStopped || !h.mayPull() {
			return
		}

		for _, slot := range spares {
			delete(h.marks, slots.Path(slot))
			delete(h.walked, slots.Path(slot))
			h.locked(func() { delete(h.written, slot) })
		}
		hasDeleted, err = true, slots.KeepOnly(ctx, whole...)
	})
	return hasDeleted, err
}

// sortSlots returns the slots that are or may be whole (I16), and the others. The description of a former group may
// name one, too.
func (h *holder) sortSlots(slots volumedir.Slots) (whole, spares []string) {
	hasSlots := func(v core.VolumeName) bool { return h.cfg.Dir.ReplicaSlots(v) == slots }
	all := h.cfg.Dir.AllHeld()
	for _, slot := range slots.List() {
		names := func(held volumedir.Held) bool {
			return held.IsUnreadable || held.Slot == slot && slices.ContainsFunc(held.Volumes, hasSlots)
		}
		if slices.ContainsFunc(all, names) {
			whole = append(whole, slot)
		} else {
			spares = append(spares, slot)
		}
	}
	return whole, spares
}

// whileRoomLasts is volumedir.WhileRoomLasts for the copies of some volumes.
func (h *holder) whileRoomLasts(ctx context.Context, volumes []core.VolumeName, do func(context.Context) error) error {
	if len(volumes) == 0 {
		return do(ctx)
	}
	return volumedir.WhileRoomLasts(ctx, string(h.cfg.Dir.ReplicaSlots(volumes[0])), func(ctx context.Context) error {
		return h.whileRoomLasts(ctx, volumes[1:], do)
	})
}

// lacksRoom reports whether the copy should leave this node's disk to applications, even if it is still current.
func (h *holder) lacksRoom() (lacks bool) {
	h.locked(func() { lacks = errors.Is(h.failure, volumedir.ErrNoRoom) })
	return lacks
}
