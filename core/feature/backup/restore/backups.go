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
		if t.Job == repository.RestoredFrom && t.State == core.TransferDone {
			noteRestored(repository, &t.BackupPart)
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
func noteRestored(repository *core.BackupRepository, part *core.BackupPart) {
	repository.NoteSaved(part)
	if part.Source == "" {
		return
	}

	for _, name := range part.Volumes {
		repository.RestoredSources[core.VolumeID(part.Service, name)] = part.Taken
	}
}
