package process

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// Destroy implements shell.Target.
func (t *target) Destroy(ctx context.Context, id string, grace time.Duration) error {
	if statedir.CheckID(id) != nil {
		return nil // no instance can have such an id
	}
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	return durable.Explain(t.destroy(ctx, id, grace), t.dir)
}

// destroy implements Destroy. The caller has the instance's work lock. It also marks an unknown id as destroyed,
// because its Create may arrive later.
func (t *target) destroy(ctx context.Context, id string, grace time.Duration) error {
	return statedir.Destroy(t.dir, id, func() error { return t.stopAndRemove(ctx, id, grace) })
}

func (t *target) stopAndRemove(ctx context.Context, id string, grace time.Duration) error {
	crash("marked")
	i, err := t.find(id)
	if err != nil {
		return nil //nolint:nilerr // there is no such instance
	}
	if err := t.awaitLauncher(ctx, i); err != nil {
		return err
	}
	if err := t.stop(ctx, i, grace); err != nil {
		return err
	}
	crash("ended")
	last := i.describe()
	last.State = sdk.StateDestroyed
	_, last.Exit = i.status()
	if err := t.remove(ctx, i); err != nil {
		return err
	}
	t.Watchers.Changed(last)
	return nil
}

// stop sends the stop signal, waits up to grace, and kills the remaining processes. Only the main process gets the
// signal: it may need its children to complete its work, and ends them itself.
func (t *target) stop(ctx context.Context, i *instance, grace time.Duration) error {
	i.mu.Lock()
	i.stopping = true
	i.mu.Unlock()
	if i.running() && grace > 0 {
		if err := i.signalMain(syscall.Signal(i.rec.StopSignal)); err != nil {
			return err
		}
		if err := t.awaitEmpty(ctx, i, time.Now().Add(grace)); err != nil {
			return err
		}
	}
	if err := i.killAll(ctx); err != nil {
		return err
	}
	if !i.running() {
		return nil
	}
	select {
	case <-i.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitEmpty waits until no process of the instance is left, or until the deadline. When the main process has ended,
// the others get the stop signal, too: a shell, for example, may end before the server that it has started.
func (t *target) awaitEmpty(ctx context.Context, i *instance, deadline time.Time) error {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-i.ended:
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := i.signal(syscall.Signal(i.rec.StopSignal)); err != nil {
		return err
	}
	// Poll, because there is no event for the end of the last process.
	for pause := killPause; time.Now().Before(deadline); {
		left, err := i.members()
		if err != nil || len(left) == 0 {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// remove removes everything that was created for an instance. All its processes must have ended. It can be repeated.
func (t *target) remove(ctx context.Context, i *instance) error {
	if err := i.group.Remove(ctx); err != nil {
		return err
	}
	if err := t.removeSecrets(i.rec.ID); err != nil {
		return err
	}
	t.logs.Remove(i.rec.ID)
	gone := t.instanceDir(gonePrefix + i.rec.ID)
	if err := durable.Rename(i.dir, gone); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	t.output.End(i.rec.ID)
	crash("renamed")
	if err := durable.RemoveTree(gone); err != nil {
		return err
	}
	if err := durable.SyncDir(filepath.Dir(gone)); err != nil {
		return err
	}
	t.dropInstance(i.rec.ID)
	t.releaseResources(i.rec)
	return nil
}
