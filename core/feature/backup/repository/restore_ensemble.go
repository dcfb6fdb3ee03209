package repository

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
)

// restoreEnsemble is Restore for all members of an ensemble, from one backup.
func (s *Service) restoreEnsemble(
	ctx context.Context, meta core.Meta, e *core.EnsembleSpec, want *core.BackupRestoreRequest,
) (view core.BackupJobView, err error) {
	members := state.ServicesNamed(s.State.View(), e.Name)
	choice := backupindex.Choice{From: want.From, Service: e.Name, Members: members, Volume: want.Volume}
	backup, err := s.indexFor(ctx, choice)
	if err != nil {
		return view, err
	}

	view.BackupJob = s.newJob(meta, core.BackupRestore)
	job := &view.BackupJob
	job.Service, job.Backup = e.Name, backup.Name

	// One transaction, so that each member that needs a new node sees where the others go.
	err = s.State.Rehearse(func(tx *state.Tx) error {
		for _, member := range members {
			t, err := s.planMember(tx, job, &backup, member, *want)
			if err != nil {
				return err
			}
			if len(t.Volumes) > 0 {
				t.Number = len(view.Transfers) + 1
				view.Transfers = append(view.Transfers, t)
			}
		}
		return nil
	})
	if err == nil && !want.IfMissing {
		err = s.checkMembers(e, &view)
	}
	if err != nil {
		return view, err
	}

	if err := s.checkRestore(ctx, &view); err != nil || want.Plan {
		return view, err
	}
	return s.request(ctx, meta, *job, view.Transfers...)
}

// planMember returns the transfer for a member. It has no volumes if the backup has none that the member uses.
func (s *Service) planMember(
	tx *state.Tx, job *core.BackupJob, backup *core.Backup, member string, want core.BackupRestoreRequest,
) (core.BackupTransfer, error) {
	t := core.BackupTransfer{Format: core.Format, Job: job.Name, State: core.TransferWaiting, IfMissing: want.IfMissing}
	for _, part := range chooseParts(tx, backup, member, &want) {
		isInPart := func(v core.VolumeSpec) bool { return slices.Contains(part.Volumes, v.Name) }
		if part.IsManaged() && slices.ContainsFunc(state.DeclaredVolumes(tx, member), isInPart) {
			t.BackupPart = part
		}
	}

	if m := state.MembershipOf(tx, member); m != nil && state.Nodes.Seq(tx, m.Node) != 0 {
		want.Node = "" // it is for the members whose nodes are gone
	}
	err := s.planFetch(tx, job, &t, &want)
	return t, err
}

// checkMembers returns why the members could not be restored together now.
func (s *Service) checkMembers(e *core.EnsembleSpec, plan *core.BackupJobView) error {
	if len(plan.Transfers) < state.Majority(e) {
		return core.Errorf(core.CodeNotFound, "backup %s has that data of %d of the %d members of %s, and a restore needs %d",
			plan.Backup, len(plan.Transfers), e.Size, e.Name, state.Majority(e)).
			WithHint("`instar backup files volumes -from %s` lists what it has", plan.Backup)
	}
	return s.State.Rehearse(func(tx *state.Tx) error {
		_, err := s.Volumes.RestoreFetchedMembers(tx, core.Meta{}, &plan.BackupJob, plan.Transfers)
		return err
	})
}

// isOfMember reports whether a transfer restores a member together with the others.
func isOfMember(job *core.BackupJob, t *core.BackupTransfer) bool {
	return job.Action == core.BackupRestore && t.Service != job.Service
}

// restoreFetched begins the restore of a transfer's volumes, and returns its name. The first member of an ensemble
// does that for all.
func (s *step) restoreFetched(tx *state.Tx, meta core.Meta) (string, error) {
	if !isOfMember(s.job, &s.t) {
		return s.volumes.RestoreFetched(tx, meta, s.job.Backup, &s.t)
	}

	fetched := slices.DeleteFunc(transfersOf(tx, s.job.Name), func(t core.BackupTransfer) bool {
		return t.State != core.TransferFetched
	})
	if len(fetched) == 0 {
		return "", core.Errorf(core.CodeUnavailable, "another member has begun the restore")
	}
	name, err := s.volumes.RestoreFetchedMembers(tx, meta, s.job, fetched)
	if err != nil {
		return "", err
	}

	for _, t := range fetched {
		t.State, t.Local = core.TransferRestoring, name
		state.BackupTransfers.Put(tx, t.ID(), t)
	}
	return name, nil
}

// describeRestored is the result of a job up to a transfer. volumes lists what is restored.
func describeRestored(job *core.BackupJob, t *core.BackupTransfer, volumes string) string {
	if isOfMember(job, t) {
		return fmt.Sprintf("%s has the data of backup %s, in %s", job.Service, job.Backup, volumes)
	}
	return fmt.Sprintf("%s has the data of backup %s on node %s, in %s", job.Service, job.Backup, t.Node, volumes)
}
