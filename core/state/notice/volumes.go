package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeVolume describes on which node a volume is, and when its data is deleted.
func (w *writer) describeVolume() {
	now, ok := newObject(w, state.Volumes)
	if !ok {
		return
	}
	before := core.Volume{}
	if b := oldObject[core.Volume](w); b != nil {
		before = *b
	}
	about := core.Notice{Service: now.Service, Node: now.Node}
	switch {
	case now.RenamedTo != "" && before.RenamedTo == "":
		w.add(core.TopicService, notable, about, "volume %s is renamed to %s", now.ID(), now.RenamedTo)
	case now.Number > before.Number:
		w.add(core.TopicService, notable, about, "volume %s is on %s", now.ID(), now.Node)
	case now.Removed > before.Removed:
		w.add(core.TopicService, notable, about, "volume %s is removed; %s deletes its data", now.ID(), now.Node)
	}
}

// describeVolumeSnapshot describes the result of a snapshot of volumes.
func (w *writer) describeVolumeSnapshot() {
	now, ok := newObject(w, state.VolumeSnapshots)
	before := oldObject[core.VolumeSnapshot](w)
	if !ok || before != nil && before.State == now.State {
		return
	}
	about := core.Notice{Service: now.Service, Node: now.Node}
	switch now.State {
	case core.VolumeSaved:
		w.add(core.TopicService, notable, about, "snapshot %s of volumes is taken%s", now.ID(), withReason(now.Reason))
	case core.VolumeFailed:
		w.add(core.TopicService, warning, about, "snapshot %s of volumes has failed%s", now.ID(), withReason(now.Failure))
	}
}

// describeVolumeRestore describes the result of a restore of volumes.
func (w *writer) describeVolumeRestore() {
	now, ok := newObject(w, state.VolumeRestores)
	before := oldObject[core.VolumeRestore](w)
	if !ok || before != nil && before.State == now.State {
		return
	}
	about := core.Notice{Service: now.Service, Node: now.Node}
	if now.FromService != "" {
		now.Snapshot = state.VolumeSnapshotName(&now)
	}
	switch now.State {
	case core.VolumeRestored:
		w.add(core.TopicService, notable, about, "the data of %s is that of snapshot %s", now.Service, now.Snapshot)
	case core.VolumeFailed:
		w.add(core.TopicService, warning, about, "the data of %s does not come back from snapshot %s%s",
			now.Service, now.Snapshot, withReason(now.Failure))
	}
}

// describeVolumeMove describes the begin and the result of a move of volumes.
func (w *writer) describeVolumeMove() {
	now, ok := newObject(w, state.VolumeMoves)
	before := oldObject[core.VolumeMove](w)
	if !ok || before != nil && before.Name == now.Name && before.State == now.State {
		return
	}
	about := core.Notice{Service: now.Service, Node: now.To}
	switch now.State {
	case core.VolumeWaiting:
		w.add(core.TopicService, notable, about, "the data of %s is copied from %s to %s%s",
			now.Service, now.From, now.To, withReason(now.Reason))
	case core.VolumeMoved:
		w.add(core.TopicService, notable, about, "the data of %s has moved from %s to %s", now.Service, now.From, now.To)
	case core.VolumeFailed:
		w.add(core.TopicService, warning, about, "the data of %s stays on %s%s",
			now.Service, now.From, withReason(now.Failure))
	}
}
