package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// maxPassesAhead limits the passes of a copy before the freeze. Each one copies what has changed during the previous
	// one. After a pass that is shorter than shortPass, another one gains nothing.
	maxPassesAhead = 3
	shortPass      = 200 * time.Millisecond
	// maxFreeze ends a freeze whose copy hangs.
	maxFreeze = 10 * time.Minute
	// settleLimit is how long the snapshot of a shared volume waits for a moment in which no writer starts or stops.
	settleLimit = 2 * time.Minute
)

// notFreezableError says why the instance of a service cannot be frozen, although its driver answers.
type notFreezableError struct{ error }

// errUnsettled means that a writer cannot be frozen at this moment.
var errUnsettled = errors.New("an instance is starting or stopping")

// freezable is a running instance with its control group.
type freezable struct {
	*worker
	cgroup string
}

// thawAll thaws the instances that are still frozen because the previous daemon and its guards were killed.
func (a *Agent) thawAll() {
	if err := guard.ThawAll(a.cfg.Volumes.Freezes); err != nil {
		a.log.Error("cannot thaw an instance that was frozen for a snapshot", "error", err)
	}
}

// prepareFreeze reports whether the instance can be frozen for a snapshot. If not, the leader replaces it instead,
// unless the service demands a freeze.
func (a *Agent) prepareFreeze(ctx context.Context, s *core.VolumeSnapshot) (core.VolumeStatus, error) {
	err := a.repeatWhileUnsettled(ctx, s, func() error {
		_, err := a.findFreezable(ctx, s)
		return err
	})
	if !errors.As(err, new(notFreezableError)) {
		return core.VolumeStatus{State: core.VolumeReady}, err
	}
	rev, _ := state.Revisions.Get(a.view(), core.RevisionID(s.Service, s.Revision))
	if rev.Spec.SnapshotWay(s.Has) == core.SnapshotByFreeze {
		return core.VolumeStatus{}, fmt.Errorf("%w. To replace the instance instead, set snapshot_by = \"restart\"", err)
	}
	return core.VolumeStatus{State: core.VolumeReady, NotFrozen: err.Error()}, nil
}

// repeatWhileUnsettled calls try. A shared volume has writers that come and go, such as tasks, so it gets more
// attempts.
func (a *Agent) repeatWhileUnsettled(ctx context.Context, s *core.VolumeSnapshot, try func() error) error {
	err := try()
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	pause := retry.Backoff{First: 100 * time.Millisecond, Most: 2 * time.Second}
	for errors.Is(err, errUnsettled) && state.HasSharedVolume(a.view(), s) && pause.Wait(ctx) == nil {
		err = try()
	}
	return err
}

// writersOf returns the ids of the instances and tasks that can write to the volumes of a snapshot.
func (a *Agent) writersOf(s *core.VolumeSnapshot) (ids []string) {
	for _, user := range state.Started(state.DataUsers(a.view(), s.Service, s.Has)) {
		if user.Writes {
			ids = append(ids, user.ID)
		}
	}
	return ids
}

// findFreezable returns the writers of a snapshot's volumes, or why one of them cannot be frozen.
func (a *Agent) findFreezable(ctx context.Context, s *core.VolumeSnapshot) (all []freezable, err error) {
	for _, id := range a.writersOf(s) {
		w := a.workerOf(id)
		cgroup, err := "", errUnsettled
		if w != nil && w.isServing() {
			cgroup, err = w.findCgroup(ctx)
		}
		if errors.Is(err, errUnsettled) && !state.HasSharedVolume(a.view(), s) {
			return nil, notFreezableError{fmt.Errorf("instance %s does not run on node %s", id, a.cfg.Node)}
		}
		if err != nil {
			return nil, err
		}
		all = append(all, freezable{w, cgroup})
	}
	return all, nil
}

// findCgroup returns the control group with which the instance can be frozen.
func (w *worker) findCgroup(ctx context.Context) (string, error) {
	seen, err := w.inspectPatiently(ctx)
	switch {
	case err != nil && sdk.CodeOf(err) != sdk.CodeNotFound:
		return "", fmt.Errorf("inspect instance %s: %w", w.id, err)
	case seen.Cgroup == "":
		err = fmt.Errorf("the driver %s reports no control group", w.target.key.driver)
	default:
		err = guard.Check(seen.Cgroup)
	}
	switch {
	case err == nil:
		return seen.Cgroup, nil
	case w.hasStopped(ctx):
		return "", errUnsettled
	}
	return "", notFreezableError{fmt.Errorf("instance %s cannot be frozen: %w", w.id, err)}
}

// hasStopped reports whether the instance has ended, or must end.
func (w *worker) hasStopped(ctx context.Context) bool {
	seen, err := w.inspectPatiently(ctx)
	return w.wantedCtx.Err() != nil || sdk.CodeOf(err) == sdk.CodeNotFound || err == nil && seen.State != sdk.StateRunning
}

// inspectPatiently asks the driver for the instance. It waits for a driver that is being restarted.
func (w *worker) inspectPatiently(ctx context.Context) (seen sdk.Instance, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for pause := (retry.Backoff{First: 100 * time.Millisecond, Most: time.Second}); ; {
		var driver sdk.Compute
		driver, err = w.target.driver()
		if err == nil {
			seen, err = driver.Inspect(ctx, w.id)
		}
		if err == nil || sdk.CodeOf(err) == sdk.CodeNotFound || pause.Wait(ctx) != nil {
			return seen, err
		}
	}
}

// saveFrozen takes a snapshot while the instance runs, and freezes it only for the last pass of the copy.
func (a *Agent) saveFrozen(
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
	err = a.repeatWhileUnsettled(ctx, s, func() error {
		pause, err := a.whileWritersFrozen(ctx, []*core.VolumeSnapshot{s}, func(ctx context.Context) (err error) {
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

// whileWritersFrozen calls do while nothing can write to the volumes of some snapshots. It fails if a writer has
// started meanwhile, even one that has ended again.
func (a *Agent) whileWritersFrozen(
	ctx context.Context, all []*core.VolumeSnapshot, do func(context.Context) error,
) (time.Duration, error) {
	var uses []volumeUse
	for _, s := range all {
		uses = append(uses, a.volumeUses(s.Service, false, blocksOf(s))...)
	}
	starts := a.starting.count(uses)
	var writers []freezable
	for _, s := range all {
		found, err := a.findFreezable(ctx, s)
		if err != nil {
			return 0, err
		}
		writers = append(writers, found...)
	}
	slices.SortFunc(writers, func(a, b freezable) int { return cmp.Compare(a.id, b.id) }) // the order of their locks
	writers = slices.Compact(writers)
	pause, err := whileAllFrozen(ctx, writers, do)
	switch {
	case err != nil && slices.ContainsFunc(writers, func(w freezable) bool { return w.hasStopped(ctx) }):
		return pause, fmt.Errorf("%w: %w", errUnsettled, err)
	case err == nil && starts != a.starting.count(uses):
		return pause, errUnsettled
	}
	return pause, err
}

func blocksOf(s *core.VolumeSnapshot) (blocks []core.VolumeSpec) {
	for _, v := range s.Volumes {
		blocks = append(blocks, core.VolumeSpec{Name: v.Name})
	}
	return blocks
}

// whileAllFrozen freezes one writer after the other, and calls do. It returns the pause of the first, the longest one.
func whileAllFrozen(ctx context.Context, writers []freezable, do func(context.Context) error) (time.Duration, error) {
	if len(writers) == 0 {
		return 0, do(ctx)
	}
	var inner error
	pause, err := writers[0].whileFrozen(ctx, writers[0].cgroup, func(ctx context.Context) error {
		_, inner = whileAllFrozen(ctx, writers[1:], do)
		return inner
	})
	if err != nil && (len(writers) == 1 || !errors.Is(err, inner)) {
		err = fmt.Errorf("freeze instance %s: %w", writers[0].id, err)
	}
	return pause, err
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
	for n, v := range s.Volumes {
		mark, err := volumedir.NewMark(dir.Volume(s.Service, v.Name, v.Number))
		if err != nil {
			return first, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if n == 0 {
			first = mark
		}
	}
	return first, nil
}

// whileFrozen calls do while the instance is frozen. The freeze ends at once when the instance must stop, because a
// frozen program cannot handle its stop signal.
func (w *worker) whileFrozen(
	ctx context.Context, cgroup string, do func(context.Context) error,
) (time.Duration, error) {
	w.freezing.Lock()
	defer w.freezing.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(w.wantedCtx, func() { cancel(errors.New("the instance is being stopped")) })()
	defer time.AfterFunc(maxFreeze, func() { cancel(fmt.Errorf("the copy has not ended within %s", maxFreeze)) }).Stop()
	defer w.freezes.Begin()()
	return guard.Freezer{Dir: w.agent.cfg.Volumes.Freezes, Logger: w.log}.WhileFrozen(ctx, cgroup, do)
}
