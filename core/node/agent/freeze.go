package agent

import (
	"context"
	"errors"
	"fmt"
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
)

// notFreezableError says why the instance of a service cannot be frozen, although its driver answers.
type notFreezableError struct{ error }

// thawAll thaws the instances that are still frozen because the previous daemon and its guards were killed.
func (a *Agent) thawAll() {
	if err := guard.ThawAll(a.cfg.Volumes.Freezes); err != nil {
		a.log.Error("cannot thaw an instance that was frozen for a snapshot", "error", err)
	}
}

// prepareFreeze reports whether the instance can be frozen for a snapshot. If not, the leader replaces it instead,
// unless the service demands a freeze.
func (a *Agent) prepareFreeze(ctx context.Context, s *core.VolumeSnapshot) (core.VolumeStatus, error) {
	_, _, err := a.findFreezable(ctx, s.Service)
	if !errors.As(err, new(notFreezableError)) {
		return core.VolumeStatus{State: core.VolumeReady}, err
	}
	rev, _ := state.Revisions.Get(a.view(), core.RevisionID(s.Service, s.Revision))
	if rev.Spec.SnapshotWay(s.Has) == core.SnapshotByFreeze {
		return core.VolumeStatus{}, fmt.Errorf("%w. To replace the instance instead, set snapshot_by = \"restart\"", err)
	}
	return core.VolumeStatus{State: core.VolumeReady, NotFrozen: err.Error()}, nil
}

// findFreezable returns the only instance that can write to the volumes of a service, and its control group.
func (a *Agent) findFreezable(ctx context.Context, service string) (w *worker, cgroup string, err error) {
	view, writers := a.view(), 0
	for id, inst := range state.Instances.By(view, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		if !inst.Waits && inst.Run == "" && status.Phase != core.InstanceGone {
			w, writers = a.workerOf(id), writers+1
		}
	}
	if writers != 1 || w == nil || !w.isServing() {
		return nil, "", notFreezableError{
			fmt.Errorf("%s does not have exactly one running instance on node %s", service, a.cfg.Node),
		}
	}
	seen, err := w.inspectPatiently(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("inspect instance %s: %w", w.id, err)
	}
	if seen.Cgroup == "" {
		return nil, "", notFreezableError{
			fmt.Errorf("the driver %s reports no control group for instance %s", w.target.key.driver, w.id),
		}
	}
	if err := guard.Check(seen.Cgroup); err != nil {
		return nil, "", notFreezableError{fmt.Errorf("instance %s cannot be frozen: %w", w.id, err)}
	}
	return w, seen.Cgroup, nil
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
	w, cgroup, err := a.findFreezable(ctx, s.Service)
	if err != nil {
		return status, err
	}
	since, err := copyAhead(ctx, dir, s)
	if err != nil {
		return status, err
	}
	pause, err := w.whileFrozen(ctx, cgroup, func(ctx context.Context) (err error) {
		status.Taken = time.Now().UTC().Round(0)
		status.Volumes, err = dir.Refresh(ctx, s, since)
		return err
	})
	if err != nil {
		return status, fmt.Errorf("freeze instance %s: %w", w.id, err)
	}
	status.State, status.Pause = core.VolumeSaved, core.Duration(pause)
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
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(w.wantedCtx, func() { cancel(errors.New("the instance is being stopped")) })()
	defer time.AfterFunc(maxFreeze, func() { cancel(fmt.Errorf("the copy has not ended within %s", maxFreeze)) }).Stop()
	defer w.freezes.Begin()()
	return guard.Freezer{Dir: w.agent.cfg.Volumes.Freezes, Logger: w.log}.WhileFrozen(ctx, cgroup, do)
}
