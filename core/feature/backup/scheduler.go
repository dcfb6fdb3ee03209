// Package backup is the leader's loop over snapshot schedules: it takes snapshots, and deletes old ones.
package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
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

// Scheduler takes the scheduled snapshots while its node is the leader. The time of the last snapshot is stored, so a
// new leader waits until the next one is due.
type Scheduler struct {
	repository *snapshot.Repository
	state      *state.State
	cluster    string
	log        hclog.Logger
	retry      map[string]retry
	volumes    VolumeSaver
	seen       map[string]uint64 // by schedule: its sequence number after the last run, or when this scheduler first saw it
}

// VolumeSaver takes snapshots of volumes.
type VolumeSaver interface {
	SaveVolumes(ctx context.Context, meta core.Meta, service string, names []string) (core.VolumeSnapshot, error)
}

// SaveVolumesWith sets what takes the snapshots of volumes for schedules that have the data of services.
func (s *Scheduler) SaveVolumesWith(saver VolumeSaver) *Scheduler {
	s.volumes = saver
	return s
}

type retry struct {
	at    time.Time
	delay time.Duration
	// unwritten: the last attempt has stored no file.
	unwritten bool
}

// New returns a scheduler for the snapshots of a cluster.
func New(repository *snapshot.Repository, s *state.State, cluster string, logger hclog.Logger) *Scheduler {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	return &Scheduler{
		repository: repository, state: s, cluster: cluster, log: logger.Named("snapshot"),
		retry: map[string]retry{}, seen: map[string]uint64{},
	}
}

// Run runs until ctx ends, and returns its error.
func (s *Scheduler) Run(ctx context.Context) error {
	if err := s.state.Ready(ctx); err != nil {
		return err
	}
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		view := s.state.View()
		for name, schedule := range state.Schedules.All(view) {
			// A restored cluster may lack keys and data, or be a test. Its snapshots must not replace good ones before the approval.
			seen, seq := s.seen[name], state.Schedules.Seq(view, name)
			s.seen[name] = seq
			isCorrected := schedule.Failing != nil && seen != 0 && seq > seen // an operator has set it again
			if (isCorrected || s.due(name, &schedule)) && !state.IsFrozen(view) {
				s.run(ctx, name, schedule)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

func (s *Scheduler) due(name string, schedule *core.Schedule) bool {
	now := s.repository.Maker.Now()
	if r, failing := s.retry[name]; failing && now.Before(r.at) {
		return false
	}
	return schedule.Last == nil || !now.Before(schedule.Last.Time.Add(schedule.Every.Std())) ||
		schedule.Last.Time.After(now.Add(time.Hour)) // the clock was set back
}

func (s *Scheduler) run(ctx context.Context, name string, schedule core.Schedule) {
	save, cancel := context.WithTimeout(ctx, saveLimit)
	defer cancel()
	began := s.repository.Maker.Now()
	var (
		file     core.SnapshotFile
		manifest core.Manifest
		unsaved  error
	)
	err := s.checkPlace(save, name, &schedule)
	if err == nil {
		if schedule.Volumes && s.volumes != nil {
			unsaved = s.saveVolumes(save, name)
		}
		file, manifest, err = s.repository.Save(save, schedule.URL, schedule.Parts(), nil)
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
		r := s.retry[name]
		r.delay = min(max(2*r.delay, firstRetry), lastRetry)
		r.at, r.unwritten = s.repository.Maker.Now().Add(r.delay), !saved
		s.retry[name] = r
		s.log.Warn("scheduled snapshot failed, retrying", "schedule", name, "in", r.delay, "error", err)
	} else {
		delete(s.retry, name)
		s.log.Info("snapshot taken", "schedule", name, "file", file.Name, "bytes", file.Bytes, "records", file.Seq,
			"missing_artifacts", len(manifest.Missing), "took", s.repository.Maker.Now().Sub(began))
	}
	if !saved {
		file = core.SnapshotFile{}
	}
	s.note(ctx, name, file, err)
}

// checkPlace repeats a snapshot that could not be stored, with the copies of volumes that exist. A new copy stops its service for a
// moment, so none is taken while the place fails.
func (s *Scheduler) checkPlace(ctx context.Context, name string, schedule *core.Schedule) error {
	if !schedule.Volumes || s.volumes == nil || !s.retry[name].unwritten {
		return nil
	}
	_, _, err := s.repository.Save(ctx, schedule.URL, schedule.Parts(), nil)
	return err
}

// prune deletes the old snapshots at the place of a schedule, unless another schedule that writes there fails: the old ones
// may be its last complete snapshots.
func (s *Scheduler) prune(ctx context.Context, schedule *core.Schedule) error {
	all := s.schedulesAt(schedule.Place())
	keep, keepFor := retention(all)
	isFailing := func(other core.Schedule) bool { return other.Name != schedule.Name && other.Failing != nil }
	if keep == 0 && keepFor == 0 || slices.ContainsFunc(all, isFailing) {
		return nil
	}
	_, err := s.repository.PruneAfterComplete(ctx, schedule.URL, s.cluster, keep, keepFor)
	return err
}

// checkComplete returns an error if a snapshot lacks data of services or keys of secrets. Then older snapshots may be the
// only ones that have them, and must stay.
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
	return failures
}

// note stores the result of a schedule, if it has changed. file has no name if no snapshot was taken.
func (s *Scheduler) note(ctx context.Context, name string, file core.SnapshotFile, failure error) {
	meta := core.Meta{Principal: "controller", Verb: "schedule.ran", Reason: "snapshot " + file.Name}
	if failure != nil {
		meta.Verb, meta.Reason = "schedule.failed", fmt.Sprintf("%.*s", maxReason, failure.Error())
	}
	receipt, err := s.state.Update(ctx, meta, func(tx *state.Tx) error {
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
			schedule.Failing = &core.Failing{Since: s.repository.Maker.Now().UTC(), Error: failure.Error()}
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
