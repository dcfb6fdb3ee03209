package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
)

// selection selects compute targets.
type selection func(driver, target string) bool

// approvedNow selects the targets that an approval is about. What nobody has listed at a shared one is unknown, not
// missing (I16).
func approvedNow(r state.Reader) selection {
	return func(driver, target string) bool {
		lease, shared := targets.ComputeLease(r, driver, target)
		return !shared || !lease.Paused && findings.IsListed(r, &lease)
	}
}

// unlisted returns the leases of the compute targets whose list an approval needs.
func unlisted(r state.Reader) (leases []core.Lease) {
	for _, v := range targets.Shared(r) {
		lease, _ := state.Leases.Get(r, v.ID)
		if !lease.Paused && lacksList(r, &lease) {
			leases = append(leases, lease)
		}
	}
	return leases
}

func lacksList(r state.Reader, lease *core.Lease) bool {
	return lease.Kind == string(core.DriverCompute) && !findings.IsListed(r, lease)
}

// pauseUnlisted leaves the shared targets that an approval does not wait for to a later resume.
func pauseUnlisted(tx *state.Tx) {
	if !state.HasLevel(tx, core.LevelVerified) {
		return // an older holder never lists them
	}
	for _, lease := range unlisted(tx) {
		lease.Paused = true
		state.Leases.Put(tx, lease.ID(), lease)
	}
}

// awaitedTarget returns the id of a paused target without which the recovery cannot end; empty: none.
func awaitedTarget(r state.Reader) string {
	for _, v := range targets.Shared(r) {
		if v.Paused && !v.GivenUp {
			return v.ID
		}
	}
	return ""
}

// Resume lets the cluster change paused targets: those with the ids, or else all that a node has. For their instances
// it is the approval of the recovery.
func Resume(ctx context.Context, s *state.State, meta core.Meta, ids []string, now time.Time) (core.Receipt, error) {
	prepare := meta.WithVerb(core.VerbRecoveryPrepare)
	prepare.RequestID = ""
	for more := true; more; {
		_, err := s.Update(ctx, prepare, func(tx *state.Tx) (err error) {
			_, more, err = adoptPaused(tx, ids, now)
			return err
		})
		if err != nil {
			return core.Receipt{}, err
		}
	}

	return s.Update(ctx, meta, func(tx *state.Tx) error {
		leases, more, err := adoptPaused(tx, ids, now)
		if err != nil || len(leases) == 0 {
			return err
		}
		if more {
			return core.Errorf(core.CodeUnavailable, "what runs has changed meanwhile").WithHint("resume again")
		}

		for _, lease := range leases {
			lease.Paused, lease.GivenUp = false, false
			state.Leases.Put(tx, lease.ID(), lease)
		}
		stopUnknown(tx, mustStopFirst)

		// Routes stay as they are for a while after the approval, so that missing instances can start. That begins now.
		r, exists := state.Recoveries.Get(tx, core.RecoveryObject)
		r.Approved, r.By, r.Moved = now.UTC().Round(0), meta.Principal, time.Time{}
		if !exists {
			r.Format, r.Since = core.Format, r.Approved
		}
		state.Recoveries.Put(tx, core.RecoveryObject, r)
		return nil
	})
}

// adoptPaused is applyFindings for the targets of a resume. It also returns their leases.
func adoptPaused(tx *state.Tx, ids []string, now time.Time) (leases []core.Lease, more bool, err error) {
	if err := state.CheckNotFrozen(tx); err != nil {
		return nil, false, err
	}
	for _, id := range ids {
		if state.Leases.Seq(tx, id) == 0 {
			return nil, false, targets.ErrNotShared(id)
		}
	}

	for id, lease := range state.Leases.All(tx) {
		isImplied := len(ids) == 0 && !lease.GivenUp && len(targets.On(tx, id)) > 0
		if !lease.Paused || !isImplied && !slices.Contains(ids, id) {
			continue
		}
		if err := checkResumable(tx, &lease); err != nil {
			return nil, false, err
		}
		leases = append(leases, lease)
	}

	return leases, applyFindings(tx, func(driver, target string) bool {
		return slices.ContainsFunc(leases, func(l core.Lease) bool { return targets.IsOf(&l, driver, target) })
	}, now), nil
}

// checkResumable returns an error while it is unknown what a target has.
func checkResumable(r state.Reader, lease *core.Lease) error {
	if why := targets.WhyUnreached(r, lease); why != "" {
		code := core.CodeConflict
		if why == targets.UnheldReason {
			code = core.CodeUnavailable
		}
		return core.Errorf(code, "target %s cannot be resumed: %s", lease.ID(), why).
			WithHint("`%s` says what to do. To resume only another one: %s TARGET", core.Command("status"),
				targets.ResumeCommand)
	}
	if lacksList(r, lease) {
		return core.Errorf(core.CodeUnavailable, "target %s has not listed its instances yet", lease.ID()).
			WithHint("try again; the log of instard on %s has the errors of its driver", lease.Node)
	}
	return nil
}
