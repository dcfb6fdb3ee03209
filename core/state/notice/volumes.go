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

	if c := now.Differed; isNewComparison(before.Differed, c) {
		w.add(core.TopicService, warning, about, "the copy of %s on %s has differed: %s",
			now.Service, c.Node, c.DifferenceText())
	}
}

func isNewComparison(before, now *core.VolumeComparison) bool {
	return now != nil && (before == nil || !before.Ended.Equal(now.Ended))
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
	if !ok || before != nil && before.Name == now.Name && before.State == now.State &&
		(now.Failover == nil || now.Awaits == before.Awaits) {
		return
	}
	about := core.Notice{Service: now.Service, Node: now.To}
	if now.Failover != nil {
		w.describeFailover(&now)
		return
	}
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

// describeFailover describes a new state of a failover.
func (w *writer) describeFailover(m *core.VolumeMove) {
	about := core.Notice{Service: m.Service, Node: m.From}
	switch {
	case m.State == core.VolumeMoved:
		w.add(core.TopicService, warning, about, "%s has failed over from %s to %s; lost: %s",
			m.Service, m.From, m.To, m.LossText())
	case m.State == core.VolumeFailed:
		w.add(core.TopicService, notable, about, "%s stays on %s%s", m.Service, m.From, withReason(m.Failure))
	case m.Awaits != "":
		w.add(core.TopicService, warning, about, "the failover of %s needs an operator: %s", m.Service, m.Awaits)
	case m.Failover.Away:
		w.add(core.TopicService, notable, about, "%s waits for the return of instard on %s", m.Service, m.From)
	default:
		w.add(core.TopicService, warning, about, "%s begins to fail over from %s%s", m.Service, m.From, withReason(m.Reason))
	}
}

// describeVolumeReplica describes a copy of volumes that falls behind, becomes current, or was compared.
func (w *writer) describeVolumeReplica() {
	now, ok := newObject(w, state.VolumeReplicas)
	before := oldObject[core.VolumeReplica](w)
	if !ok || before == nil {
		return
	}

	about := core.Notice{Service: now.Service, Node: now.Node}
	switch c := now.Comparison; {
	case !isNewComparison(before.Comparison, c):
	case c.IsComplete():
		w.add(core.TopicService, notable, about, "the copy of the volumes of %s on %s is verified", now.Service, now.Node)
	default:
		w.add(core.TopicService, warning, about, "the copy of the volumes of %s on %s is not verified%s",
			now.Service, now.Node, withReason(c.Failure))
	}

	if before.State == now.State {
		return
	}
	level := warning
	if now.State == core.ReplicaCurrent {
		level = notable
	}
	w.add(core.TopicService, level, about, "the copy of the volumes of %s on %s is %s", now.Service, now.Node, now.State)
}
