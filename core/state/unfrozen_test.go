package state_test

import (
	"context"
	"errors"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// Work never sees a restored state, also if it reads at once after the restore. The approval starts it again.
func TestRunUnfrozen(t *testing.T) {
	s := following(t, coretest.NewStore())
	update(t, s, func(tx *state.Tx) { state.Services.Put(tx, "web", web(1)) })
	count := func(view *state.View) int {
		svc, _ := state.Services.Get(view, "web")
		return svc.Count
	}
	type term struct {
		view func() *state.View
		done <-chan struct{}
	}
	terms, finish, ended := make(chan term), make(chan error), make(chan error)
	go func() {
		ended <- s.RunUnfrozen(t.Context(), func(ctx context.Context, view func() *state.View) error {
			terms <- term{view, ctx.Done()}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case err := <-finish:
				return err
			}
		})
	}()
	first := <-terms
	update(t, s, func(tx *state.Tx) {
		state.Services.Put(tx, "web", web(2))
		state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: core.Format})
	})
	if got := count(first.view()); got != 1 {
		t.Errorf("the work sees the restored count %d", got)
	}
	<-first.done
	if err := s.UntilFrozen(t.Context(), nil); !errors.Is(err, state.ErrRestored) {
		t.Errorf("work that begins after the restore: %v", err)
	}

	update(t, s, func(tx *state.Tx) { state.Recoveries.Delete(tx, core.RecoveryObject) })
	if old, next := count(first.view()), count((<-terms).view()); old != 1 || next != 2 {
		t.Errorf("after the recovery, the stopped work sees the count %d, and the new one %d", old, next)
	}
	failure := errors.New("the work has failed")
	finish <- failure
	if err := <-ended; !errors.Is(err, failure) {
		t.Errorf("RunUnfrozen returned %v", err)
	}
}
