package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// maxFreeze ends a freeze whose copy hangs.
const maxFreeze = 10 * time.Minute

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

// writersOf returns the ids of the instances and tasks that can write to the volumes of a snapshot.
func (a *Agent) writersOf(s *core.VolumeSnapshot) (ids []string) {
	for _, user := range state.Started(state.DataUsers(a.view(), s.Service, s.Has)) {
		status, _ := state.InstanceStatuses.Get(a.view(), user.ID)
		if user.Writes && !status.Completed {
			ids = append(ids, user.ID)
		}
	}
	return ids
}

// CheckFreezable returns why a writer of a snapshot's volumes cannot be frozen.
func (a *Agent) CheckFreezable(ctx context.Context, s *core.VolumeSnapshot) error {
	_, err := a.findFreezable(ctx, s)
	return err
}

// findFreezable returns the writers of a snapshot's volumes, or why one of them cannot be frozen.
func (a *Agent) findFreezable(ctx context.Context, s *core.VolumeSnapshot) (all []freezable, err error) {
	for _, id := range a.writersOf(s) {
		w := a.workerOf(id)
		cgroup, err := "", volumes.ErrUnsettled
		if w != nil && w.isServing() {
			cgroup, err = w.findCgroup(ctx)
		}
		willSettle := state.HasSharedVolume(a.view(), s) || core.IsTaskInstance(s.Service, id)
		if errors.Is(err, volumes.ErrUnsettled) && !willSettle {
			return nil, volumes.NotFreezableError{Cause: fmt.Errorf("instance %s does not run on node %s", id, a.cfg.Node)}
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
		return "", volumes.ErrUnsettled
	}
	return "", volumes.NotFreezableError{Cause: fmt.Errorf("instance %s cannot be frozen: %w", w.id, err)}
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

// WhileWritersFrozen calls do while nothing can write to the volumes of some snapshots. It fails if a writer has
// started meanwhile, even one that has ended again.
func (a *Agent) WhileWritersFrozen(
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
		return pause, fmt.Errorf("%w: %w", volumes.ErrUnsettled, err)
	case err == nil && starts != a.starting.count(uses):
		return pause, volumes.ErrUnsettled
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
