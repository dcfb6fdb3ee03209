package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// verifyFirst is the wait for the first comparison of a copy, and verifyAgain that after one that has failed.
	verifyFirst = time.Hour
	verifyAgain = 6 * time.Hour
	// quietFailures is how often a scheduled comparison begins again without a report, as after a restart of the source.
	quietFailures = 2
)

// progress is that of a running comparison.
type progress struct{ read, total atomic.Int64 }

// keepVerifying runs the requested and the scheduled comparisons, and reports what rounds and moves have found.
func (h *holder) keepVerifying(ctx context.Context) {
	every := cmp.Or(h.cfg.VerifyEvery, core.DefaultVerifyEvery)
	started, notBefore, failures := time.Now(), time.Time{}, 0
	for retry.Pause(ctx, judgeEvery) == nil {
		view := h.view()
		stored, _ := state.VolumeReplicas.Get(view, h.replica.ID())
		if !state.CanReportComparison(view, &stored) {
			continue
		}

		isRequested := !stored.Requested.IsZero()
		isScheduled := isDue(&stored.ReplicaVerification, every, started) && time.Now().After(notBefore)
		result, err := core.VolumeComparison{}, errGaveWay
		if isRequested || isScheduled {
			result, err = h.runComparison(ctx, isRequested)
		}

		switch {
		case errors.Is(err, errGaveWay):
			result = core.VolumeComparison{Partial: true}
		case err != nil && !isRequested && failures < quietFailures:
			result, notBefore = core.VolumeComparison{Partial: true}, time.Now().Add(time.Minute)
			failures++
		case err != nil:
			result.Failure = fmt.Sprintf("%.1000s", err)
		default:
			failures = 0
		}
		h.reportComparison(ctx, result)
	}
}

// isDue reports whether the schedule wants a comparison. A date from a clock that was ahead does not put it off.
func isDue(last *core.ReplicaVerification, every time.Duration, started time.Time) bool {
	since, wait := last.Verified, every
	switch {
	case last.Comparison != nil && !last.Comparison.IsComplete():
		since, wait = last.Comparison.Ended, min(every, verifyAgain)
	case since.IsZero():
		since, wait = started, min(every, verifyFirst)
	}
	return time.Since(since).Abs() >= wait
}

// runComparison gives way to moves and failovers. A scheduled comparison also gives way to a request, and to a copy in
// trouble, which may need the room of the slot that is being read.
func (h *holder) runComparison(ctx context.Context, isRequested bool) (result core.VolumeComparison, err error) {
	mayGoOn := func() bool {
		view := h.view()
		move, _ := state.VolumeMoveOf(view, h.replica.Service)
		stored, _ := state.VolumeReplicas.Get(view, h.replica.ID())
		isCalm := stored.Requested.IsZero() && stored.State == core.ReplicaCurrent && !h.doesDiskFail()
		stays := !move.IsActive() && isAtSource(view, &h.replica)
		return stays && (isRequested || isCalm)
	}

	err = while(ctx, mayGoOn, func(ctx context.Context) (err error) {
		var whole string
		p := &progress{}
		h.locked(func() { whole, h.comparing = h.held.Slot, p })
		defer h.locked(func() { h.comparing = nil })
		for _, v := range h.replica.Volumes {
			size, _ := volumedir.Size(h.cfg.Dir.ReplicaSlots(v).Path(whole)) // only for the progress
			p.total.Add(size)
		}

		result, err = h.verify(ctx, reading{isLimited: !isRequested, progress: &p.read}, laterAttempts)
		return err
	})
	result.Requested = isRequested
	return result, err
}

// reportComparison adds the findings to a result, and hands it to the leader. A move reports its own findings.
func (h *holder) reportComparison(ctx context.Context, result core.VolumeComparison) {
	if result.Partial && isMovingTo(h.view(), &h.replica) {
		return
	}
	h.found.moveTo(&result)
	if result.Differences > 0 {
		h.cfg.Logger.Warn("a copy has differed from its volumes", "service", h.replica.Service,
			"examples", result.Examples, "set_aside", result.SetAside)
	} else if result.Partial {
		return
	}

	meta := core.Meta{Principal: "agent:" + h.cfg.Node, Verb: string(core.VerbAgentReport), Origin: h.cfg.Node}
	result.Node, result.Ended = h.cfg.Node, time.Now().UTC().Round(0)
	_ = jobs.Persist(ctx, func(ctx context.Context) error { // only ctx ends it
		_, err := h.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
			state.ReportComparison(tx, &h.replica, &result)
			return nil
		})
		return err
	})
}
