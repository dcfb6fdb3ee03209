package guard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// ErrThawed means that the processes may have run before the work was complete.
var ErrThawed = errors.New("the program has continued or ended before the copy was complete")

// errGuardEnded cancels a freeze that has no guard any more.
var errGuardEnded = fmt.Errorf("%w: the process %s has ended", ErrThawed, processName)

// Freezer freezes control groups.
type Freezer struct {
	Dir    string // for the leases
	Logger hclog.Logger
}

// WhileFrozen calls do while all processes of a control group are frozen, and returns for how long they were. If the
// error is nil, they were frozen during the whole call. When ctx ends they continue at once, even if do has not
// returned.
func (z Freezer) WhileFrozen(
	ctx context.Context, cgroup string, do func(context.Context) error,
) (pause time.Duration, err error) {
	if err := Check(cgroup); err != nil {
		return 0, err
	}
	f, err := freezerOf(cgroup)
	if err != nil {
		return 0, err
	}
	if !f.isThawed() {
		return 0, fmt.Errorf("another program has frozen the control group %s, for example `docker pause`", cgroup)
	}
	ctx, dismiss, err := z.guard(ctx, cgroup)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err = f.freeze(ctx); err == nil {
		err = f.work(ctx, cgroup, do)
	}
	stuck := thaw(cgroup)
	pause = time.Since(began)
	dismiss(stuck == nil)
	if stuck != nil {
		return pause, fmt.Errorf("thaw %s: %w", cgroup, stuck)
	}
	return pause, err
}

// work calls do for a frozen group, and checks that it has stayed frozen. Nothing freezes it again meanwhile, so one
// check at the end is enough.
func (f *freezer) work(ctx context.Context, cgroup string, do func(context.Context) error) error {
	done, thawed := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(thawed)
		select {
		case <-ctx.Done():
			_ = thaw(cgroup) // the caller repeats it, and reports the error
		case <-done:
		}
	}()
	err := do(ctx)
	close(done)
	<-thawed
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !f.isFrozen():
		return ErrThawed
	}
	return err
}

// guard creates a lease, starts its guard, and renews it until dismiss is called. The context ends with the guard. If
// the caller could not thaw the group, dismiss leaves that to the guard.
func (z Freezer) guard(ctx context.Context, cgroup string) (_ context.Context, dismiss func(isThawed bool), _ error) {
	dir, err := filepath.Abs(z.Dir)
	if err != nil {
		return nil, nil, err
	}
	file, held, err := createLease(dir, cgroup)
	if err != nil {
		return nil, nil, fmt.Errorf("write the lease of a freeze: %w", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		for retry.Pause(ctx, renewEvery) == nil {
			_ = held.renew(file) // if that fails for long, the guard thaws
		}
	})
	stop := func() {
		cancel(nil)
		group.Wait()
		_ = file.Close() // its content is not needed after a crash of the machine
	}
	p, err := startGuard(ctx, file.Name())
	if err != nil {
		stop()
		return nil, nil, errors.Join(err, os.Remove(file.Name()))
	}
	systemd.Release(p.cmd.Process.Pid, z.Logger)
	go func() {
		<-p.ended
		cancel(errGuardEnded)
	}()
	return ctx, func(isThawed bool) {
		if isThawed {
			p.kill()
			_ = os.Remove(file.Name()) // the guard may have removed it
		}
		_ = p.input.Close() // closed already if the guard has ended
		stop()
	}, nil
}
