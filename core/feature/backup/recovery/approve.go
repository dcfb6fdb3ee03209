package recovery

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/sdk/kit/english"
)

// batchBytes keeps the transactions of an approval well under the store's limit.
const batchBytes = core.MaxTxnBytes / 2

// Approve changes the restored state so that it matches the findings of the agents. Then it approves the recovery, so
// that the leader and the agents act on the state. It can be repeated. CodeConflict means that no recovery needs an
// approval. The request id of meta is used for the last transaction, which approves. While unknown instances run,
// DestroyUnknown is also accepted after the approval.
func Approve(
	ctx context.Context, s *state.State, meta core.Meta, opts core.ApproveRequest, now func() time.Time,
) (core.Receipt, error) {
	if view := s.View(); opts.DestroyUnknown && !state.IsFrozen(view) && len(findings.Unknown(view)) > 0 {
		return destroyUnknownLater(ctx, s, meta)
	}
	prepare := meta.WithVerb(core.VerbRecoveryPrepare)
	prepare.RequestID = ""
	for more := true; more; {
		_, err := s.Update(ctx, prepare, func(tx *state.Tx) error {
			if err := checkApprovable(tx, opts); err != nil {
				return err
			}
			more = applyFindings(tx, approvedNow(tx), now())
			return nil
		})
		if err != nil && !isAnswered(s, meta, err) {
			return core.Receipt{}, err
		}
		if err != nil {
			break
		}
	}
	return s.Update(ctx, meta, func(tx *state.Tx) error {
		if err := checkApprovable(tx, opts); err != nil {
			return err
		}
		if applyFindings(tx, approvedNow(tx), now()) {
			return core.Errorf(core.CodeUnavailable, "what runs has changed while the recovery was approved").
				WithHint("approve again")
		}
		pauseUnlisted(tx)
		abortTaskRollouts(tx)
		stopUnknown(tx, mustStopFirst)
		failVolumeJobs(tx, now().UTC().Round(0))
		r, _ := state.Recoveries.Get(tx, core.RecoveryObject)
		r.Approved, r.By, r.DestroyUnknown = now().UTC().Round(0), meta.Principal, opts.DestroyUnknown
		state.Recoveries.Put(tx, core.RecoveryObject, r)
		return nil
	})
}

// isAnswered reports whether this is a repeated request whose first attempt has approved the recovery. Then there is
// nothing to prepare, and the last transaction returns the receipt of the first attempt.
func isAnswered(s *state.State, meta core.Meta, err error) bool {
	r, ok := state.Recoveries.Get(s.View(), core.RecoveryObject)
	return meta.RequestID != "" && core.CodeOf(err) == core.CodeConflict && (!ok || !r.Approved.IsZero())
}

// checkApprovable returns an error if no recovery to approve, or if targets have not reported their instances.
func checkApprovable(r state.Reader, opts core.ApproveRequest) error {
	recovery, ok := state.Recoveries.Get(r, core.RecoveryObject)
	if !ok {
		return core.Errorf(core.CodeConflict, "no recovery to approve").
			WithHint("one begins with a restore: instar snapshot restore FILE")
	}
	if !recovery.Approved.IsZero() {
		return core.Errorf(core.CodeConflict, "the recovery has been approved by %s at %s",
			recovery.By, recovery.Approved.Format(time.RFC3339))
	}
	if opts.Missing {
		return nil
	}
	if silent := Unreported(r); len(silent) > 0 {
		e := core.Errorf(core.CodeUnavailable, "%s has not reported its instances yet: %s",
			english.Count(len(silent), "target"), silent[0]).
			WithHint("wait for it, or approve with -missing: what the state has there is then replaced elsewhere. " +
				"A shared target is paused instead")
		e.RetryAfter = 2 * time.Second
		return e
	}
	return nil
}

// applyFindings changes the state so that it matches the findings of some targets. It stops when the transaction is
// large, and reports whether it must be called again in another one.
func applyFindings(tx *state.Tx, selects selection, now time.Time) (more bool) {
	now = now.UTC().Round(0)
	adopted := map[string]core.Finding{}
	for _, f := range state.Findings.All(tx) {
		if !selects(f.Driver, f.Target) {
			continue
		}
		switch f.Class {
		case core.ClassAdopt:
			adopted[f.Instance] = f
		case core.ClassExcess, core.ClassDrifted:
			if tx.Size() > batchBytes {
				return true
			}
			if addInstance(tx, &f, now) {
				adopted[f.Instance] = f
			}
		}
	}
	for id, inst := range state.Instances.All(tx) {
		if tx.Size() > batchBytes {
			return true
		}
		status, _ := state.InstanceStatuses.Get(tx, id)
		if status.Phase.Over() || !selects(inst.Driver, inst.Target) {
			continue
		}
		if f, ok := adopted[id]; ok {
			updateStatus(tx, status, &f)
		} else if inst.Desired == core.DesiredRun && status.Phase >= core.InstanceRunning {
			markLost(tx, status, now)
		}
	}
	return false
}

// addInstance adds an instance that the state lacks, as one that has served. So if it is surplus, it is drained before
// it ends. It returns false if the state lacks the instance's revision.
func addInstance(tx *state.Tx, f *core.Finding, now time.Time) bool {
	if _, known := state.Instances.Get(tx, f.Instance); known {
		return true
	}
	number, ok := findings.RevisionOf(tx, f.Service, f.Revision)
	if !ok {
		return false
	}
	run := ""
	if core.IsTaskInstance(f.Service, f.Instance) {
		run = f.Instance // of a run that the state lacks: the task ends without a request
	}
	state.Instances.Put(tx, f.Instance, core.Instance{
		Format: core.Format, ID: f.Instance, Service: f.Service, Revision: number,
		Node: f.Node, Driver: f.Driver, Target: f.Target, Desired: core.DesiredRun, Created: now, Run: run,
	})
	status := core.InstanceStatus{
		Format: core.Format, ID: f.Instance, Service: f.Service, Node: f.Node, Phase: core.InstanceRunning,
		Verified: true, Addresses: f.Addresses, Fingerprint: f.Fingerprint, Drift: driftOf(f, nil), Updated: now, Run: run,
	}
	setHealth(&status, f, now)
	state.InstanceStatuses.Put(tx, f.Instance, status)
	return true
}

// updateStatus updates the status of a running instance from its finding: the instance may have become healthy and
// served after the snapshot was taken.
func updateStatus(tx *state.Tx, status core.InstanceStatus, f *core.Finding) {
	if status.Phase < core.InstanceRunning || status.Phase >= core.InstanceDestroying {
		return // its agent repeats the creation or the end, and reports the result
	}
	next := status
	next.Verified = true
	next.Addresses = f.Addresses
	if f.Addresses == nil {
		next.Addresses = status.Addresses
	}
	next.Drift = driftOf(f, status.Drift)
	setHealth(&next, f, status.Updated)
	if !reflect.DeepEqual(status, next) {
		state.InstanceStatuses.Put(tx, status.ID, next)
	}
}

// driftOf returns the drift of an instance, because of which it is replaced. It serves until its replacement serves.
func driftOf(f *core.Finding, known *core.Drift) *core.Drift {
	if f.Class != core.ClassDrifted || known != nil {
		return known
	}
	return &core.Drift{Message: f.Detail, Since: f.Found}
}

func setHealth(s *core.InstanceStatus, f *core.Finding, since time.Time) {
	switch {
	case f.Unhealthy != "":
		s.Healthy, s.HealthySince, s.Unhealthy = false, time.Time{}, f.Unhealthy
	case !s.Healthy:
		s.Healthy, s.HealthySince, s.Unhealthy = true, since, ""
	}
}

// abortTaskRollouts aborts rollouts that have tasks and have not switched. Their tasks may have run since the snapshot,
// and must not run twice without a request. Another apply is such a request.
func abortTaskRollouts(tx *state.Tx) {
	for id, r := range state.Rollouts.All(tx) {
		hasTasks := slices.ContainsFunc(r.Steps, func(s core.Step) bool { return len(s.Tasks) > 0 })
		if !hasTasks || r.Phase >= core.RolloutSwitching || r.AbortAsked != "" {
			continue
		}
		r.AskAbort(core.RolloutAbort{Cause: core.AbortedByRestore},
			"the cluster was restored, and whether tasks of this rollout have run since the snapshot is not known")
		state.Rollouts.Put(tx, id, r)
	}
}

// markLost marks a missing instance as lost, so that it is replaced. If its node returns with the instance, the node
// destroys it.
func markLost(tx *state.Tx, status core.InstanceStatus, now time.Time) {
	status.Phase, status.Healthy, status.HealthySince, status.Updated = core.InstanceLost, false, time.Time{}, now
	status.Failure = &core.Failure{Message: "missing or changed after the restore"}
	state.InstanceStatuses.Put(tx, status.ID, status)
}

// failVolumeJobs ends the snapshots, restores and moves that were in progress when the cluster's snapshot was taken.
// They may have ended since, and instances may use the data now.
func failVolumeJobs(tx *state.Tx, now time.Time) {
	const why = "the cluster has been restored from a snapshot that was taken meanwhile"
	for id, s := range state.VolumeSnapshots.All(tx) {
		if !s.State.Over() {
			s.State, s.Ended, s.Failure = core.VolumeFailed, now, why
			state.VolumeSnapshots.Put(tx, id, s)
		}
	}
	for id, r := range state.VolumeRestores.All(tx) {
		if !r.State.Over() {
			r.State, r.Ended, r.Failure = core.VolumeFailed, now, why
			state.VolumeRestores.Put(tx, id, r)
		}
	}
	for id, m := range state.VolumeMoves.All(tx) {
		if m.IsActive() {
			m.State, m.Ended, m.Failure = core.VolumeFailed, now, why
			state.VolumeMoves.Put(tx, id, m)
		}
	}
	for id := range state.VolumeStatuses.All(tx) {
		state.VolumeStatuses.Delete(tx, id)
	}
}
