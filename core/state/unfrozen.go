package state

import (
	"context"
	"errors"
	"sync"

	"github.com/instarhq/instar/core"
)

// ErrRestored ends the work of UntilFrozen.
var ErrRestored = errors.New("the store has been restored from a snapshot")

// Work acts on the state until its context ends. It must read the state with view, which never returns a frozen one:
// after a restore, view ends the context and keeps returning the last state from before. So even a step that races with
// the restore sees only what matches the running instances.
type Work func(ctx context.Context, view func() *View) error

// RunUnfrozen runs work while the cluster is not frozen. A restore stops it, and the approval starts it again. It
// returns when ctx ends, or when work returns by itself.
func (s *State) RunUnfrozen(ctx context.Context, work Work) error {
	recoveries := s.Watch(core.KindRecovery)
	defer recoveries.Stop()
	if err := s.Ready(ctx); err != nil {
		return err
	}
	for {
		if err := s.UntilFrozen(ctx, work); !errors.Is(err, ErrRestored) {
			return err
		}
		for IsFrozen(s.View()) {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-recoveries.Changed():
				recoveries.Take()
			}
		}
	}
}

// UntilFrozen runs work once. It returns ErrRestored if the cluster is frozen, or if a restore has stopped the work.
func (s *State) UntilFrozen(ctx context.Context, work Work) error {
	recoveries := s.Watch(core.KindRecovery)
	defer recoveries.Stop()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	guard := &unfrozen{state: s, stop: stop}
	if guard.view() == nil {
		return ErrRestored
	}
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-recoveries.Changed():
				recoveries.Take()
				guard.view()
			}
		}
	})
	err := work(ctx, guard.view)
	stop(nil)
	watching.Wait()
	if errors.Is(context.Cause(ctx), ErrRestored) {
		return ErrRestored
	}
	return err
}

// unfrozen gives a Work its views.
type unfrozen struct {
	state *State
	stop  context.CancelCauseFunc

	mu    sync.Mutex
	last  *View
	ended bool
}

func (u *unfrozen) view() *View {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch current := u.state.View(); {
	case u.ended, current == u.last:
	case IsFrozen(current):
		u.ended = true
		u.stop(ErrRestored)
	default:
		u.last = current
	}
	return u.last
}
