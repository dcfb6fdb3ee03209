package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// lookEvery is how often the schedules are checked.
	lookEvery = time.Second
	// saveLimit limits one scheduled snapshot, with its upload.
	saveLimit = time.Hour
	// firstRetry and lastRetry are the shortest and longest pause after a failure.
	firstRetry = 30 * time.Second
	lastRetry  = 30 * time.Minute
	// maxReason limits the characters of a failure in the reason of a record. The schedule has the whole text.
	maxReason = 250
)

// VolumeSaver takes snapshots of volumes.
type VolumeSaver interface {
	SaveVolumes(ctx context.Context, meta core.Meta, service string, names []string) (core.VolumeSnapshot, error)
}

// Loop returns the loop over schedules. It waits for the approval of a recovery: a restored cluster may lack keys and
// data, or be a test, and its snapshots must not replace good ones.
func (s *Service) Loop() loop.Loop {
	return loop.Loop{
		Name:        "snapshots",
		Writes:      []core.Kind{core.KindSchedule, core.KindVolumeSnapshot},
		Every:       lookEvery,
		ActsOutside: true,
		Start: func(term *loop.Term) loop.Reconciler {
			return &scheduler{Service: s, log: term.Log, failed: map[string]backoff{}, seen: map[string]uint64{}}
		},
	}
}

// scheduler takes the scheduled snapshots during one term. The time of the last snapshot is stored, so a new leader
// waits until the next one is due.
type scheduler struct {
	*Service
	log    hclog.Logger
	failed map[string]backoff // by schedule
	seen   map[string]uint64  // by schedule: its sequence number after the last run, or when this term first saw it
}

// backoff has the failed attempts of a schedule.
type backoff struct {
	count     int
	again     time.Time
	unwritten bool // the last attempt has stored no file
}

// Round takes the snapshots that are due.
func (s *scheduler) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	view := s.State.View()
	for name, schedule := range state.Schedules.All(view) {
		seen, seq := s.seen[name], state.Schedules.Seq(view, name)
		s.seen[name] = seq
		isCorrected := schedule.Failing != nil && seen != 0 && seq > seen // an operator has set it again
		if isCorrected || s.due(name, &schedule) {
			s.run(ctx, name, schedule)
		}
	}
	return 0, nil
}

func (s *scheduler) due(name string, schedule *core.Schedule) bool {
	now := s.Repository.Maker.Now()
	if now.Before(s.failed[name].again) {
		return false
	}
	return schedule.Last == nil || !now.Before(schedule.Last.Time.Add(schedule.Every.Std())) ||
		schedule.Last.Time.After(now.Add(time.Hour)) // the clock was set back
}

func (s *scheduler) run(ctx context.Context, name string, schedule core.Schedule) {
	save, cancel := context.WithTimeout(ctx, saveLimit)
	defer cancel()
	began := s.Repository.Maker.Now()
	var (
		file     core.SnapshotFile
		manifest core.Manifest
		unsaved  error
	)
	err := s.checkPlace(save, name, &schedule)
	if err == nil {
		if schedule.Volumes {
			unsaved = s.saveVolumes(save, name)
		}
		file, manifest, err = s.Repository.Save(save, schedule.URL, schedule.Parts())
	}
	saved := err == nil
	if saved {
		err = checkComplete(&manifest, schedule.Accepted)
	}
	if err == nil && unsaved == nil {
		err = s.prune(save, &schedule)
	}
	if ctx.Err() != nil {
		return
	}
	err = errors.Join(err, unsaved)
	if err != nil {
		count := s.failed[name].count + 1
		delay := retry.Delay(firstRetry, lastRetry, count)
		s.failed[name] = backoff{count: count, again: s.Repository.Maker.Now().Add(delay), unwritten: !saved}
		s.log.Warn("scheduled snapshot failed, retrying", "schedule", name, "in", delay, "error", err)
	} else {
		delete(s.failed, name)
		s.log.Info("snapshot taken", "schedule", name, "file", file.Name, "bytes", file.Bytes, "records", file.Seq,
			"missing_artifacts", len(manifest.Missing), "took", s.Repository.Maker.Now().Sub(began))
	}
	if !saved {
		file = core.SnapshotFile{}
	}
	s.note(ctx, name, file, err)
}

// checkPlace repeats a snapshot that could not be stored, with the copies of volumes that exist. A new copy stops its
// service for a moment, so none is taken while the place fails.
func (s *scheduler) checkPlace(ctx context.Context, name string, schedule *core.Schedule) error {
	if !schedule.Volumes || !s.failed[name].unwritten {
		return nil
	}
	_, _, err := s.Repository.Save(ctx, schedule.URL, schedule.Parts())
	return err
}

// prune deletes the old snapshots at the place of a schedule, unless another schedule that writes there fails: the old
// ones may be its last complete snapshots.
func (s *scheduler) prune(ctx context.Context, schedule *core.Schedule) error {
	all := s.schedulesAt(schedule.Place())
	keep, keepFor := retention(all)
	isFailing := func(other core.Schedule) bool { return other.Name != schedule.Name && other.Failing != nil }
	if keep == 0 && keepFor == 0 || slices.ContainsFunc(all, isFailing) {
		return nil
	}

	if keepFor > 0 {
		files, err := s.Repository.List(ctx, schedule.URL, s.Cluster)
		if err != nil {
			return err
		}
		keepFor = spanOf(files, schedule.Every.Std(), keepFor, s.Repository.Maker.Now())
	}

	_, err := s.Repository.PruneAfterComplete(ctx, schedule.URL, s.Cluster, keep, keepFor)
	return err
}

// checkComplete returns an error if a snapshot lacks data of services, records, or keys of secrets. Then older
// snapshots may be the only ones that have them, and must stay.
func checkComplete(m *core.Manifest, accepted *core.AcceptedMissing) (failures error) {
	if accepted == nil {
		accepted = &core.AcceptedMissing{}
	}
	var reasons []string
	for _, missing := range m.MissingVolumes(accepted.Volumes...) {
		reasons = append(reasons, missing.Reason)
	}
	if len(reasons) > 0 {
		failures = fmt.Errorf("the snapshot lacks data: %s", strings.Join(reasons, "; "))
	}
	if m.Secrets != nil && m.Secrets.Recipient != "" && m.Secrets.Problem != "" {
		failures = errors.Join(failures, fmt.Errorf("not all secrets are included: %s", m.Secrets.Problem))
	}
	return errors.Join(failures, snapshotfile.CheckDamage(m))
}

// note stores the result of a schedule, if it has changed. file has no name if no snapshot was taken.
func (s *scheduler) note(ctx context.Context, name string, file core.SnapshotFile, failure error) {
	meta := core.VerbScheduleRan.By(loop.Principal, "snapshot "+file.Name)
	if failure != nil {
		meta = core.VerbScheduleFailed.By(meta.Principal, fmt.Sprintf("%.*s", maxReason, failure.Error()))
	}
	receipt, err := s.State.Update(ctx, meta, func(tx *state.Tx) error {
		schedule, ok := state.Schedules.Get(tx, name)
		if !ok {
			return nil
		}
		if file.Name != "" {
			schedule.Last = &core.Taken{Time: file.Time, Name: file.Name, Seq: file.Seq, Bytes: file.Bytes}
		}
		switch {
		case failure == nil:
			schedule.Failing = nil
		case schedule.Failing == nil:
			schedule.Failing = &core.Failing{Since: s.Repository.Maker.Now().UTC(), Error: failure.Error()}
		case !cause.IsSame(schedule.Failing.Error, failure.Error()):
			schedule.Failing = &core.Failing{Since: schedule.Failing.Since, Error: failure.Error()}
		case file.Name == "":
			return nil // the same failure again
		}
		state.Schedules.Put(tx, name, schedule)
		return nil
	})
	s.seen[name] = max(s.seen[name], receipt.Seq)
	if err != nil && ctx.Err() == nil {
		s.log.Warn("cannot store the result of a schedule", "schedule", name, "error", err)
	}
}

// schedulesAt returns the schedules that write to a place.
func (s *scheduler) schedulesAt(place string) (found []core.Schedule) {
	for _, schedule := range state.Schedules.All(s.State.View()) {
		if schedule.Place() == place {
			found = append(found, schedule)
		}
	}
	return found
}
