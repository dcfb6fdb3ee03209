package follow

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/cmd/internal/drilltext"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Drill follows the job of a drill or a rehearsal, and shows its report, also if it fails.
func Drill(u *ui.UI, c *cli.Context, api *client.Client, name string) error {
	if !ui.ForPrograms(c) {
		u.Say("job %s\n", name)
	}
	var job core.BackupJobView
	err := Until(u, c, func(ctx context.Context) (left string, err error) {
		job, err = api.BackupJob(ctx, name)
		return table.Clean(job.Progress), err
	})
	if err != nil {
		return err
	}

	err = u.Show(c, job, func() error {
		drilltext.Write(u.Out, job.Report)
		if job.Failure == "" {
			u.SayDone("%s\n", table.Clean(job.Result))
		}
		return nil
	})
	if job.Failure != "" {
		return ui.Failed("%s", table.Clean(job.Failure))
	}
	return err
}
