package core

import "slices"

// SnapshotWay says how the writes of a running instance are stopped for a snapshot of its volumes.
type SnapshotWay string

// The ways to take a snapshot.
const (
	SnapshotByFreeze  SnapshotWay = "freeze"  // the node freezes the instance for the last pass of the copy
	SnapshotByRestart SnapshotWay = "restart" // the data is copied between the instance and its replacement
	SnapshotByTasks   SnapshotWay = "tasks"   // tasks of the service pause its writes; not a value of snapshot_by
)

// HasSnapshotTasks reports whether a service has tasks that prepare its data for a snapshot while it runs.
func (s *Spec) HasSnapshotTasks() bool {
	return slices.ContainsFunc(s.Tasks, func(t TaskSpec) bool {
		return t.When == TaskBeforeSnapshot || t.When == TaskAfterSnapshot
	})
}

// SnapshotWay returns the way that a service declares for a snapshot of the selected volumes. If one of them needs a
// restart, all get it. Empty: a freeze where that is possible, and otherwise a restart.
func (s *Spec) SnapshotWay(selects func(volume string) bool) SnapshotWay {
	for _, way := range []SnapshotWay{SnapshotByRestart, SnapshotByFreeze} {
		if slices.ContainsFunc(s.Volumes, func(v VolumeSpec) bool { return v.SnapshotBy == way && selects(v.Name) }) {
			return way
		}
	}
	if s.HasSnapshotTasks() {
		return SnapshotByTasks
	}
	return ""
}
