package kube

import (
	"context"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/instarhq/instar/sdk/kit/keyed"
)

// Serial runs the changes of one instance or route one after another. The zero Serial is ready for use.
type Serial struct {
	locks   keyed.Mutex
	running sync.RWMutex // each change is a reader
}

// Do runs an idempotent change under the lock of a key. If ctx ends, Do returns immediately, but the lock is held until
// the server has answered the current write. So after an error the caller must not read variables that the change sets.
func (s *Serial) Do(ctx context.Context, key string, change func() error) error {
	unlock, err := s.locks.Lock(ctx, key)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	s.running.RLock()
	go func() {
		defer s.running.RUnlock()
		defer unlock()
		done <- retryConflicts(change)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// retryConflicts repeats a change that has collided with another write: that of a controller, of a quota, or the last
// one of a killed driver.
func retryConflicts(change func() error) (err error) {
	for range 5 {
		if err = change(); !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			break
		}
	}
	return err
}

// Wait waits for the running changes.
func (s *Serial) Wait(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		s.running.Lock()
		defer s.running.Unlock()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
