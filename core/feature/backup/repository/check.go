package repository

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// check lets restic verify the repository. It also looks for the parts of each backup, because restic does not know
// that they belong together.
func (r *runner) check(ctx context.Context, job *core.BackupJob) error {
	repository, catalog, err := r.list(ctx)
	if err != nil {
		return err
	}

	defer r.progress.Delete(job.Name)
	sayLocked := func() {
		r.progress.Store(job.Name, "another process has locked the repository, which can delay the check by 30 minutes")
	}
	if err := repository.Check(ctx, job.Percent, sayLocked); err != nil {
		return err
	}

	own := catalog.Backups(r.Node.ClusterID())
	for _, summary := range own {
		backup, err := catalog.ReadSaved(ctx, repository, summary.Name)
		if err != nil {
			return err
		}
		if lost := catalog.WithoutLostParts(backup).Missing[len(backup.Missing):]; len(lost) > 0 {
			return core.Errorf(core.CodeCorrupt, "backup %s has lost the %s", backup.Name, lost[0].What).
				WithHint("make a new backup, then: instar backup remove %s", backup.Name)
		}
	}
	job.Result = fmt.Sprintf("no errors in %s; %d %% of the data was read", english.Count(len(own), "backup"), job.Percent)
	return nil
}
