package repository

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/state"
)

const (
	// patience is how long a transfer waits for other work on its volumes, such as a rollout.
	patience = 30 * time.Minute
	// snapshotAttempts allows for instances that start or end while their data is copied.
	snapshotAttempts = 3
)

// runTransfers runs the transfers of a job to their end, and returns them.
func (r *runner) runTransfers(ctx context.Context, job *core.BackupJob) ([]core.BackupTransfer, error) {
	err := r.followAll(ctx, job, core.TransferState.Over)
	return transfersOf(r.State.View(), job.Name), err
}

// followAll is follow for all transfers of a job. A node handles the volumes of one service at a time, so that it needs
// room for one copy.
func (r *runner) followAll(ctx context.Context, job *core.BackupJob, isReached func(core.TransferState) bool) error {
	queues := map[string][]string{}
	for _, t := range transfersOf(r.State.View(), job.Name) {
		queue := t.Node
		if t.Service == "" {
			queue = t.ID()
		}
		queues[queue] = append(queues[queue], t.ID())
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, ids := range queues {
		group.Go(func() error {
			for _, id := range ids {
				if err := r.follow(ctx, job, id, isReached); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// follow advances a transfer until it has reached a state.
func (r *runner) follow(
	ctx context.Context, job *core.BackupJob, id string, isReached func(core.TransferState) bool,
) error {
	watch := r.State.Watch(core.KindBackupTransfer, core.KindBackupStatus, core.KindVolumeSnapshot,
		core.KindVolumeRestore, core.KindNodeStatus)
	defer watch.Stop()
	s := step{job: job, state: r.State, volumes: r.Volumes}
	for last := core.TransferState(""); ; last = s.t.State {
		err := r.write(ctx, func(tx *state.Tx) (err error) {
			s.t, err = state.BackupTransfers.Find(tx, id) // not found: the job was cancelled
			if err == nil && !isReached(s.t.State) {
				s.run(tx, r.Now())
			}
			return err
		})
		if err != nil || isReached(s.t.State) {
			return err
		}
		id = s.t.ID()
		if s.t.State != last {
			s.giveUp = r.Now().Add(patience)
			if s.t.State == core.TransferSaving {
				s.snapshots++
			}
		}
		if err := watch.Wait(ctx, time.Second, func([]state.Change) bool { return true }); err != nil {
			return err
		}
	}
}

// step advances one transfer in a transaction.
type step struct {
	job       *core.BackupJob
	state     *state.State
	volumes   Volumes
	t         core.BackupTransfer
	snapshots int       // that were requested for it
	giveUp    time.Time // when it has waited too long in its state; zero: it has not waited yet
}

func (s *step) run(tx *state.Tx, now time.Time) {
	t, before := &s.t, s.t
	err := s.advance(tx, now)
	if err != nil && (core.CodeOf(err) != core.CodeUnavailable || !s.giveUp.IsZero() && now.After(s.giveUp)) {
		t.State, t.Failure = core.TransferFailed, backups.Describe(err)
		if hasDiscarded(&before) {
			t.Failure += "; the former data may be deleted, and the service does not start without data: restore again"
		}
	}
	if t.State == before.State && t.Local == before.Local {
		s.t = before
		return
	}
	if t.ID() != before.ID() {
		state.BackupTransfers.Delete(tx, before.ID())
	}
	state.BackupTransfers.Put(tx, t.ID(), *t)
}

func failed(why string) error { return core.Errorf(core.CodeConflict, "%s", why) }

func (s *step) advance(tx *state.Tx, now time.Time) (err error) {
	t, meta := &s.t, core.Meta{Principal: s.job.By, Reason: s.job.Reason}
	if status, _ := state.BackupStatuses.Get(tx, t.ID()); status.IsFinal() {
		state.BackupStatuses.Delete(tx, t.ID())
		return s.accept(tx, &status)
	}
	if t.State == core.TransferWaiting && t.IsManaged() && s.job.Action == core.BackupCreate {
		vol, _ := state.Volumes.Get(tx, core.VolumeID(t.Service, t.Volumes[0]))
		t.Node = vol.Node // it may have moved since the job began
	}
	isReplacing := t.State == core.TransferRestoring || t.State == core.TransferUndoing
	if why := state.WhyUnavailable(tx, t.Node, core.NodeDown); why != "" && !isReplacing {
		return failed(why)
	}
	if s.job.Action == core.BackupRestore {
		return s.advanceRestore(tx, meta, now)
	}

	next := t.State
	switch {
	case t.State == core.TransferSaving:
		return s.awaitSnapshot(tx)
	case t.State != core.TransferWaiting:
	case t.IsManaged():
		next, meta.Reason = core.TransferSaving, "for the backup "+s.job.Name
		t.Local, err = s.volumes.SaveForTransfer(tx, meta, t)
		asked, _ := state.VolumeSnapshots.Get(tx, core.VolumeSnapshotID(t.Service, t.Local))
		if !asked.Live && len(state.Started(state.DataUsers(tx, t.Service, asked.Has))) > 0 {
			t.Replaces = "its snapshots are taken by a restart"
		}
	default:
		next = core.TransferSending
	}
	if err == nil {
		t.State = next
	}
	return err
}

// accept takes the result of the node.
func (s *step) accept(tx *state.Tx, status *core.BackupStatus) error {
	t, result := &s.t, status.Result
	t.Note = cmp.Or(status.Note, t.Note)
	isReplacing := t.State == core.TransferRestoring && t.Source != ""
	switch {
	case !backups.NeedsNode(t): // a repeated report
	case status.Mixed && state.HasLevel(tx, core.LevelWhole):
		t.State, t.Failure = core.TransferUndoing, status.Failure
	case result == nil:
		t.Damaged = status.Damaged && state.HasLevel(tx, core.LevelOutcomes)
		return failed(status.Failure)
	case result.Node != t.Node || result.Service != t.Service:
		return failed("node " + t.Node + " has reported another transfer")
	case t.State == core.TransferUndoing:
		return failed(t.Failure + "; its former files are back")
	case t.State == core.TransferChecking:
		t.State = core.TransferStopping
	case isReplacing:
		t.State = core.TransferDone
		clearBackoff(tx, t.Source)
	case t.State == core.TransferFetching && t.Source != "": // one that stays as it is may still need its node
		t.Snapshot, t.State = result.Snapshot, core.TransferFetched
	case t.State == core.TransferFetching && result.Snapshot != "":
		t.BackupPart, t.State = *result, core.TransferFetched
	default:
		t.BackupPart, t.State = *result, core.TransferDone
	}
	return nil
}

func (s *step) awaitSnapshot(r state.Reader) error {
	t := &s.t
	snapshot, there := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(t.Service, t.Local))
	switch {
	case there && !snapshot.State.Over():
	case snapshot.State == core.VolumeSaved:
		t.State, t.Taken, t.Revision = core.TransferSending, snapshot.Taken, snapshot.Revision
		t.Replaces, t.Behind = cmp.Or(snapshot.NotFrozen, t.Replaces), snapshot.Behind
		for _, v := range snapshot.Volumes {
			t.OnDisk += v.Bytes
		}
	case snapshot.Live && s.snapshots < snapshotAttempts:
		t.State, t.Local = core.TransferWaiting, ""
	default:
		return failed(cmp.Or(snapshot.Failure, "the snapshot of the volumes was removed"))
	}
	return nil
}
