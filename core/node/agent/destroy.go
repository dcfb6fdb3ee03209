package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	defaultGrace = 10 * time.Second
	// troubleAfter is the time after which the status reports that an instance cannot be destroyed.
	troubleAfter = 10 * time.Second
	// stuckAfter is the same for a driver that does not answer. It counts from the end of the grace.
	stuckAfter = 3 * time.Minute
)

// destroy retries until the driver has destroyed the instance. This succeeds also for an instance that was never
// created, so it does not matter where a previous daemon has crashed.
func (w *worker) destroy(ctx context.Context, recording *archive.Recording) {
	grace := w.grace()
	left, failure := w.runBeforeStop(ctx, grace)
	began := time.Now()
	w.leaveProject(ctx)
	last := w.keepTaskOutput(ctx)
	if recording != nil {
		recording.BeforeDestroy(ctx, w.isServing())
	}
	pause := retry.Backoff{First: 500 * time.Millisecond, Most: 30 * time.Second}
	defer time.AfterFunc(left+stuckAfter, w.reportStuck).Stop()
	destroying, stop := context.WithCancel(ctx)
	defer stop()
	w.watchForFailover(destroying, left)
	for {
		killed, err := w.destroyOnce(ctx, left)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			if recording != nil {
				recording.AfterDestroy() // a client that sees the end finds the output
			}
			w.advance(core.InstanceGone, func(s *core.InstanceStatus) {
				s.Undestroyed = ""
				if last != nil {
					last(s)
				}
				if killed {
					text := fmt.Sprintf("did not end within its grace of %s, and was killed", grace)
					failure = strings.TrimSuffix(text+"; it "+failure, "; it ")
				}
				if failure != "" && s.Failure == nil {
					s.Failure = &core.Failure{Message: failure}
				}
			})
			w.agent.requestPrune()
			return
		}
		w.log.Warn("cannot destroy the instance, retrying", "error", err)
		if time.Since(began) > troubleAfter {
			w.reportUndestroyed(err)
		}
		if !waitToRetry(ctx, &pause, err) {
			return
		}
	}
}

// reportUndestroyed reports the error of the driver. An instance that has ended keeps its phase, and the cause of its
// end.
func (w *worker) reportUndestroyed(err error) {
	w.advance(max(w.phase(), core.InstanceDestroying), func(s *core.InstanceStatus) {
		s.Undestroyed = err.Error()
		if !s.Phase.Over() {
			s.Failure = &core.Failure{Message: "cannot be destroyed, retrying: " + s.Undestroyed}
		}
	})
}

// reportStuck reports a driver that has neither destroyed the instance nor returned an error.
func (w *worker) reportStuck() {
	w.advance(max(w.phase(), core.InstanceDestroying), func(s *core.InstanceStatus) {
		if s.Undestroyed == "" && s.Phase != core.InstanceGone {
			s.Undestroyed = fmt.Sprintf("its driver has not finished in %.0f minutes", stuckAfter.Minutes())
		}
	})
}

// destroyOnce calls the driver once. killed reports whether the instance ran for longer than its grace.
func (w *worker) destroyOnce(ctx context.Context, grace time.Duration) (killed bool, err error) {
	select {
	case w.target.destroys <- struct{}{}:
		defer func() { <-w.target.destroys }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	driver, err := w.target.driver()
	if err != nil {
		return false, err
	}
	began, running := time.Now(), w.isServing()
	defer w.reportIfSlow(core.InstanceDestroying)() // after the wait for other calls
	err = driver.Destroy(ctx, w.id, grace)
	return running && time.Since(began) >= grace, err
}

func (w *worker) grace() time.Duration {
	inst := w.instance()
	revision, ok := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if !ok {
		return defaultGrace
	}
	return revision.Spec.Grace.Std()
}
