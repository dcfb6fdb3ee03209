package volumes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// maxPassesAhead limits the passes of a copy before the freeze. Each one copies what has changed during the previous
	// one. After a pass that is shorter than shortPass, another one gains nothing.
	maxPassesAhead = 3
	shortPass      = 200 * time.Millisecond
	// settleLimit is how long the snapshot of a shared volume waits for a moment in which no writer starts or stops.
	settleLimit = 2 * time.Minute
	// badDiskRetry is the pause between attempts to set data aside on a disk that refuses writes.
	badDiskRetry = 10 * time.Second
)

// NotFreezableError says why the instance of a service cannot be frozen, although its driver answers.
type NotFreezableError struct{ Cause error }

func (e NotFreezableError) Error() string { return e.Cause.Error() }

// ErrUnsettled means that a writer cannot be frozen at this moment.
var ErrUnsettled = errors.New("an instance is starting or stopping")

func (n *Node) volumeSnapshotStep(dir volumedir.Dir, s *core.VolumeSnapshot) volumeStep {
	if s.Renamed && !s.State.Over() {
		return nil // its restore does the work
	}

	switch s.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := n.checkVolumeSnapshotData(ctx, s); err != nil {
				return core.VolumeStatus{}, err
			}
			if err := state.CheckMounted(n.View(), s.Service); err != nil {
				return core.VolumeStatus{}, err
			}
			var dirs []string
			for _, v := range s.Volumes {
				if err := n.Instances.CheckUnknownWriters(ctx, s.Service, v.Name); err != nil {
					return core.VolumeStatus{}, err
				}
				dirs = append(dirs, dir.Volume(s.Service, v.Name, v.Number))
			}
			if err := dir.CheckSpace(dirs...); err != nil || !s.Frozen {
				return core.VolumeStatus{State: core.VolumeReady}, err
			}
			return n.prepareFreeze(ctx, s)
		}
	case core.VolumeSaving:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if s.Frozen && dir.CheckSnapshot(s.Service, s.Name) != nil { // Save only measures a complete one
				return n.saveFrozen(ctx, dir, s)
			}
			copies, err := dir.Save(ctx, s, s.Live)
			return core.VolumeStatus{State: core.VolumeSaved, Volumes: copies}, err
		}
	case core.VolumeAbandoned:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := n.Instances.DestroyReplaced(ctx, s); err != nil {
				return core.VolumeStatus{}, err
			}

			// After a failover from a bad disk, the data is still there, and can be set aside when the disk works again.
			copies, err := dir.Abandon(ctx, s)
			for volumedir.FaultOf(err) != "" && retry.Pause(ctx, badDiskRetry) == nil {
				copies, err = dir.Abandon(ctx, s)
			}
			return core.VolumeStatus{State: core.VolumeSaved, Volumes: copies}, err
		}
	case core.VolumeRemoving:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := n.deleteAbandoned(ctx, dir, s); err != nil {
				return core.VolumeStatus{}, err
			}
			return core.VolumeStatus{State: core.VolumeRemoving}, dir.Remove(s.Service, s.Name)
		}
	}
	return nil
}

// prepareFreeze reports whether the instance can be frozen for a snapshot. If not, the leader replaces it instead,
// unless the service demands a freeze.
func (n *Node) prepareFreeze(ctx context.Context, s *core.VolumeSnapshot) (core.VolumeStatus, error) {
	err := n.repeatWhileUnsettled(ctx, s, func() error { return n.Instances.CheckFreezable(ctx, s) })
	if !errors.As(err, new(NotFreezableError)) {
		return core.VolumeStatus{State: core.VolumeReady}, err
	}
	rev, _ := state.Revisions.Get(n.View(), core.RevisionID(s.Service, s.Revision))
	if rev.Spec.SnapshotWay(s.Has) == core.SnapshotByFreeze {
		return core.VolumeStatus{}, fmt.Errorf("%w. To replace the instance instead, set snapshot_by = \"restart\"", err)
	}
	return core.VolumeStatus{State: core.VolumeReady, NotFrozen: err.Error()}, nil
}

// repeatWhileUnsettled calls try. A shared volume has writers that come and go, such as tasks, so it gets more
// attempts.
func (n *Node) repeatWhileUnsettled(ctx context.Context, s *core.VolumeSnapshot, try func() error) error {
	err := try()
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	pause := retry.Backoff{First: 100 * time.Millisecond, Most: 2 * time.Second}
	hasTasks := len(state.ServingSpec(n.View(), s.Service).EnsembleTasks()) > 0
	hasSeveralWriters := hasTasks || state.HasSharedVolume(n.View(), s)
	for errors.Is(err, ErrUnsettled) && hasSeveralWriters && pause.Wait(ctx) == nil {
		err = try()
	}
	return err
}

// saveFrozen takes a snapshot while the instance runs, and freezes it only for the last pass of the copy.
func (n *Node) saveFrozen(
	ctx context.Context, dir volumedir.Dir, s *core.VolumeSnapshot,
) (status core.VolumeStatus, err error) {
	defer func() {
		if err != nil {
			_ = dir.Remove(s.Service, s.Name) // the partial copy; DeletePartial retries
		}
	}()
	since, err := copyAhead(ctx, dir, s)
	if err != nil {
		return status, err
	}
	err = n.repeatWhileUnsettled(ctx, s, func() error {
		pause, err := n.Instances.WhileWritersFrozen(ctx, []*core.VolumeSnapshot{s}, func(ctx context.Context) (err error) {
			status.Taken = time.Now().UTC().Round(0)
			status.Volumes, err = dir.Refresh(ctx, s, since)
			return err
		})
		status.Pause = max(status.Pause, core.Duration(pause))
		return err
	})
	if err != nil {
		return status, err
	}
	status.State = core.VolumeSaved
	return status, dir.Complete(s)
}

// copyAhead copies volumes while they are written. It returns the mark for the next pass.
func copyAhead(ctx context.Context, dir volumedir.Dir, s *core.VolumeSnapshot) (since volumedir.Mark, err error) {
	for range maxPassesAhead {
		next, err := markVolumes(dir, s)
		if err != nil {
			return since, err
		}
		began := time.Now()
		if _, err := dir.Refresh(ctx, s, since); err != nil {
			return since, err
		}
		since = next
		if time.Since(began) < shortPass {
			break
		}
	}
	return since, nil
}

// markVolumes returns a mark for all volumes of a snapshot. Each may be on another file system, which must be synced.
func markVolumes(dir volumedir.Dir, s *core.VolumeSnapshot) (first volumedir.Mark, err error) {
	for i, v := range s.Volumes {
		mark, err := volumedir.NewMark(dir.Volume(s.Service, v.Name, v.Number))
		if err != nil {
			return first, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if i == 0 {
			first = mark
		}
	}
	return first, nil
}

// deleteAbandoned deletes the data of a snapshot that was removed before this node returned from a failover.
func (n *Node) deleteAbandoned(ctx context.Context, dir volumedir.Dir, s *core.VolumeSnapshot) error {
	if !s.Abandoned || !s.Ended.IsZero() { // the directories of one that has failed are set aside
		return nil
	}
	err := n.Instances.DestroyReplaced(ctx, s)
	if err != nil {
		return err
	}
	return dir.DeleteAbandoned(s)
}
