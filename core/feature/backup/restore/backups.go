package restore

import (
	"context"
	"encoding/json"
	"time"

	"github.com/instarhq/instar/core"
)

// pauseBackups returns the writes that pause the backups of a snapshot, and delete its running jobs. The restored
// cluster may be a trial beside the original, whose backups it must neither add to nor prune. The state in a backup has
// that backup's own job as running.
func pauseBackups(ctx context.Context, snapshot Lister) (ops []core.Op, err error) {
	repositories, err := decodeAll[core.BackupRepository](ctx, snapshot, core.KindBackupRepository)
	if err != nil || len(repositories) == 0 {
		return nil, err
	}
	jobs, err := decodeAll[core.BackupJob](ctx, snapshot, core.KindBackupJob)
	if err != nil {
		return nil, err
	}
	transfers, err := decodeAll[core.BackupTransfer](ctx, snapshot, core.KindBackupTransfer)
	if err != nil {
		return nil, err
	}
	repository := &repositories[0]
	repository.Paused, repository.RestoredFrom, repository.RestoredSources = true, "", map[string]time.Time{}
	repository.RestoredDown, err = findDown(ctx, snapshot)
	if err != nil {
		return nil, err
	}

	for _, job := range jobs {
		if !job.IsRunning() {
			continue
		}
		if job.Action == core.BackupCreate {
			repository.RestoredFrom = job.Name
		}
		ops = append(ops, core.Op{Kind: core.KindBackupJob, ID: job.Name, Delete: true, IfSeq: core.AnySeq})
	}
	for _, t := range transfers {
		if t.Job == repository.RestoredFrom {
			noteRestored(repository, &t)
		}
		ops = append(ops, core.Op{Kind: core.KindBackupTransfer, ID: t.ID(), Delete: true, IfSeq: core.AnySeq})
	}
	for i := range repository.Schedules {
		repository.Schedules[i].Since = time.Now().UTC().Round(0)
	}
	value, err := json.Marshal(repository)
	return append(ops, core.Op{
		Kind: core.KindBackupRepository, ID: core.BackupRepositoryObject, Value: value, IfSeq: core.AnySeq,
	}), err
}

// noteRestored records a part of the backup that is restored. The state in it is older than the end of that backup.
func noteRestored(repository *core.BackupRepository, t *core.BackupTransfer) {
	var taken time.Time
	if t.State == core.TransferDone {
		repository.NoteSaved(&t.BackupPart)
		taken = t.Taken
	}
	if t.Source == "" {
		return
	}

	for _, name := range t.Volumes {
		repository.RestoredSources[core.VolumeID(t.Service, name)] = taken
	}
}

// findDown returns the services that had no healthy instance, and were failing. One that was only starting is not
// among them: the backup itself may have replaced its instance.
func findDown(ctx context.Context, snapshot Lister) (down []string, err error) {
	services, err := decodeAll[core.Service](ctx, snapshot, core.KindService)
	if err != nil {
		return nil, err
	}
	statuses, err := decodeAll[core.InstanceStatus](ctx, snapshot, core.KindInstanceStatus)
	if err != nil {
		return nil, err
	}

	serves := map[string]bool{}
	for _, status := range statuses {
		if status.Healthy && status.Run == "" {
			serves[status.Service] = true
		}
	}
	for _, svc := range services {
		isFailing := svc.Unplaced != nil || svc.Backoff != nil && svc.Backoff.Failures > 1
		if isFailing && !serves[svc.Name] {
			down = append(down, svc.Name)
		}
	}
	return down, nil
}
