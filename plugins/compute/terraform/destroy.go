package terraform

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// destroyAgain is the pause after terraform could not destroy everything.
const destroyAgain = 10 * time.Second

// Destroy removes all resources of an instance. If it is still being applied, terraform is interrupted first. The
// grace period is up to the provider.
func (t *target) Destroy(ctx context.Context, id string, _ time.Duration) error {
	if err := statedir.MarkDestroyed(t.StateDir, id); err != nil {
		return err
	}
	i, err := t.findAnywhere(ctx, id)
	if err != nil {
		return err
	}
	if i != nil {
		i.mu.Lock()
		if i.stopComparing != nil {
			i.stopComparing()
		}
		i.mu.Unlock()
	}
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	i = t.find(id)
	if i == nil || t.isForeign(i) {
		return nil
	}
	i.mu.Lock()
	r := i.run
	i.mu.Unlock()
	if r != nil && !r.destroy {
		if err := r.interrupt(); err != nil {
			return err
		}
		if err := r.wait(ctx); err != nil {
			return err
		}
		r = nil
	}
	if r == nil {
		i.mu.Lock()
		created := i.began && (i.applied == nil || !i.applied.Nothing)
		i.mu.Unlock()
		if !created {
			return t.forget(i)
		}
		r, err = t.startDestroy(i)
		if err != nil {
			return err
		}
	}
	if err := r.wait(ctx); err != nil {
		return err // the next call waits for the same job
	}
	var end result
	if err := durable.ReadJSON(filepath.Join(i.dir, destroyedFile), &end); err != nil {
		return sdk.Unavailable(destroyAgain, "terraform was interrupted while it destroyed instance %s: %w", id, err)
	}
	if end.Error != "" {
		return sdk.Unavailable(destroyAgain, "terraform destroy of instance %s: %s", id, end.Error)
	}
	return t.forget(i)
}

// startDestroy starts the job that destroys an instance.
func (t *target) startDestroy(i *instance) (*run, error) {
	if err := os.Remove(filepath.Join(i.dir, destroyedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := durable.WriteFile(filepath.Join(i.dir, destroyingFile), nil, 0o600); err != nil {
		return nil, err
	}
	return t.start(i, true, secrets{})
}
