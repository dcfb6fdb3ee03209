package repository

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A restore replaces all parts of a service or none. When all are fetched, it replaces the sources, because that can be
// undone by renames. The volumes come last, and all at once. If a step fails before they have their data, the sources
// get their former files back. No instance starts in between: see state.ReplacedSource.

const otherPartFailed = "it must be from the same time as the other volumes"

// advanceRestore is advance for a transfer of a restore.
func (s *step) advanceRestore(tx *state.Tx, meta core.Meta, now time.Time) error {
	t := &s.t
	switch t.State {
	case core.TransferWaiting:
		t.State = core.TransferFetching
		if t.InPlace {
			t.State = core.TransferChecking
		}
	case core.TransferStopping:
		return s.stopForFetch(tx, meta)
	case core.TransferFetched:
		return s.replace(tx, meta, now)
	case core.TransferRestoring, core.TransferUndoing:
		if t.IsManaged() {
			return s.awaitRestore(tx, core.VolumeRestored, core.TransferDone)
		}
		// Only its node knows which files the source has, so this waits for its return.
		if state.IsRemoved(tx, t.Node) || state.Nodes.Seq(tx, t.Node) == 0 {
			return failed("node " + t.Node + " is not in the cluster any more")
		}
	}
	return nil
}

// replace begins to replace the data of a fetched transfer, when it is its turn.
func (s *step) replace(tx *state.Tx, meta core.Meta, now time.Time) error {
	t := &s.t
	if fetchesAhead(tx, s.job) && hasFailedTransfer(tx, s.job) {
		return failed(otherPartFailed)
	}

	var err error
	switch {
	case t.Source != "":
		err = freeSource(tx, t, now)
	case s.hasSource(tx, func(state core.TransferState) bool { return !state.Over() }): // on another node
		return nil
	case t.InPlace:
		err = s.handOverFetched(tx)
	default:
		err = s.beginRestore(tx, meta)
	}

	if err == nil {
		t.State = core.TransferRestoring
	}
	return err
}

// hasSource reports whether the job has a source in some states.
func (s *step) hasSource(r state.Reader, isIn func(core.TransferState) bool) bool {
	return slices.ContainsFunc(transfersOf(r, s.job.Name), func(t core.BackupTransfer) bool {
		return t.Source != "" && isIn(t.State)
	})
}

// beginRestore writes the restore of the volumes. A refusal is committed, so it must not have written.
func (s *step) beginRestore(tx *state.Tx, meta core.Meta) error {
	err := s.state.Rehearse(func(tx *state.Tx) error {
		_, err := s.restoreFetched(tx, meta)
		return err
	})
	if err != nil {
		return err
	}

	s.t.Local, err = s.restoreFetched(tx, meta)
	return err
}

// awaitRestore gives the transfer its next state when the restore of its volumes has reached one.
func (s *step) awaitRestore(r state.Reader, awaited core.VolumeState, next core.TransferState) error {
	switch restore, _ := state.VolumeRestores.Get(r, s.t.Service); {
	case restore.Name != s.t.Local:
		return failed("another restore has followed this one")
	case restore.State == core.VolumeFailed:
		return failed(restore.Failure)
	case restore.State == awaited:
		s.t.State = next
	}
	return nil
}

// undoSources gives the sources their former files back if the restore has failed. Inner directories come first.
func (r *runner) undoSources(ctx context.Context, job *core.BackupJob) error {
	for _, planned := range slices.Backward(transfersOf(r.State.View(), job.Name)) {
		if planned.Source == "" {
			continue
		}

		err := r.write(ctx, func(tx *state.Tx) error {
			if t, _ := state.BackupTransfers.Get(tx, planned.ID()); isReplacedSource(&t) && needsUndo(tx, job) {
				t.State, t.Failure, t.Note = core.TransferUndoing, otherPartFailed, ""
				state.BackupTransfers.Put(tx, t.ID(), t)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := r.follow(ctx, job, planned.ID(), core.TransferState.Over); err != nil {
			return err
		}
	}
	return nil
}

func isReplacedSource(t *core.BackupTransfer) bool {
	return t.Source != "" && t.Snapshot != "" && t.State == core.TransferDone
}

// needsUndo reports whether a restore has failed before any volume has got its data.
func needsUndo(r state.Reader, job *core.BackupJob) bool {
	isRestored := func(t core.BackupTransfer) bool {
		return t.IsManaged() && t.Snapshot != "" && t.State == core.TransferDone
	}
	isCommitted := slices.ContainsFunc(transfersOf(r, job.Name), isRestored)
	return hasFailedTransfer(r, job) && !isCommitted && state.HasLevel(r, core.LevelWhole)
}

// undoTrouble returns why a node cannot give a source its former files back; empty: no reason is known.
func undoTrouble(r state.Reader, t *core.BackupTransfer) string {
	status, _ := state.BackupStatuses.Get(r, t.ID())
	if t.State != core.TransferUndoing || status.IsFinal() {
		return ""
	}
	return status.Note
}

// checkCancel refuses to end a restore between two of its parts. An operator may end an undo that does not succeed;
// leaves then says what the service gets.
func checkCancel(r state.Reader, job *core.BackupJob) (leaves string, err error) {
	if job.Action != core.BackupRestore {
		return "", nil
	}

	transfers := transfersOf(r, job.Name)
	for _, t := range transfers {
		if trouble := undoTrouble(r, &t); trouble != "" {
			return "; the data of " + t.Service + " may be from different times: " + trouble, nil
		}
	}

	for _, t := range transfers {
		isReplacing := t.State == core.TransferRestoring || t.State == core.TransferUndoing
		if isReplacing || isReplacedSource(&t) || hasDiscarded(&t) {
			return "", core.Errorf(core.CodeConflict, "the data of %s is being replaced already", t.Service).
				WithHint("`%s` shows the progress, and in the end what has become of the former data",
					core.Command("backup status"))
		}
	}
	return "", nil
}
