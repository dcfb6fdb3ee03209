package backup

import (
	"context"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) backupCommand() *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "backups of the cluster and its volumes: init, schedule, create, restore, …",
		Subcommands: slices.Concat(u.backupSetupCommands(), []*cli.Command{
			{
				Name: "create", Usage: "make a backup now; the exit code is 1 if it lacks something",
				Description: "Example:\n  instar backup create",
				Flags:       append(jobFlags(), &cli.BoolFlag{Name: "plan", Usage: "only say which instances it would replace"}),
				Action:      connect.NoArgument(u.backupCreate),
			},
			u.backupRestoreCommand(),
			u.backupDrillCommand(),
			{
				Name: "check", Usage: "verify the repository, and read its data",
				Description: "Example:\n  instar backup check -percent 10",
				Flags:       append(jobFlags(), &cli.IntFlag{Name: "percent", Value: 100, Usage: "how much of the data to read"}),
				Action: connect.NoArgument(func(c *cli.Context, api *client.Client) error {
					job, err := api.CheckBackups(c.Context, connect.Write(c), c.Int("percent"))
					return u.followJob(c, api, job, err)
				}),
			},
			{
				Name: "remove", Usage: "delete a backup; the newest complete one stays", ArgsUsage: "NAME",
				Description: "Example:\n  instar backup remove 20261228t030000z-k3f9", Flags: append(jobFlags(), ui.YesFlag()),
				Action: connect.OneArgument("backup", func(c *cli.Context, api *client.Client, name string) error {
					if err := u.Confirm(c, "Delete backup "+name+"? This cannot be undone."); err != nil {
						return err
					}
					job, err := api.RemoveBackup(c.Context, connect.Write(c), name)
					return u.followJob(c, api, job, err)
				}),
			},
			{
				Name: "cancel", Usage: "end a running job", ArgsUsage: "JOB",
				Description: "Example:\n  instar backup cancel 20261228t030000z-k3f9", Flags: []cli.Flag{ui.ReasonFlag()},
				Action: connect.OneArgument("job", func(c *cli.Context, api *client.Client, name string) error {
					receipt, err := api.CancelBackupJob(c.Context, connect.Write(c), name)
					if err != nil {
						return err
					}
					return u.Done(c, receipt, "job %s is cancelled", name)
				}),
			},
		}, u.backupReadCommands()),
	}
}

func (u commands) backupCreate(c *cli.Context, api *client.Client) error {
	volumes, err := u.sayReplacements(c, api, "the backup")
	if err != nil {
		return err
	}
	if c.Bool("plan") {
		return u.Show(c, volumes, func() error {
			u.Say("would save the state and %s\n", english.Count(len(volumes), "volume"))
			return nil
		})
	}

	job, err := api.CreateBackup(c.Context, connect.Write(c))
	return u.followJob(c, api, job, err)
}

// sayReplacements names the instances that a backup replaces, and returns the volumes that it saves.
func (u commands) sayReplacements(c *cli.Context, api *client.Client, what string) ([]core.VolumeView, error) {
	repository, err := api.BackupRepository(c.Context)
	if err != nil {
		return nil, err
	}
	isSaved := func(v *core.Volume) bool { return !repository.Excludes(v.ID()) }
	return follow.NewDataReport(u.UI, c, api).Replacements(what, isSaved)
}

func jobFlags() []cli.Flag {
	return []cli.Flag{
		ui.ReasonFlag(),
		&cli.DurationFlag{Name: "timeout", Value: 24 * time.Hour, Usage: "how long to wait (exit code 3); the job continues"},
	}
}

// followJob waits for the job that a request has returned, and shows its result.
func (u commands) followJob(c *cli.Context, api *client.Client, job core.BackupJobView, err error) error {
	if err == nil {
		job, err = u.awaitJob(c, api, job.Name)
	}
	if err != nil {
		return err
	}

	if job.Action == core.BackupCreate && !ui.ForPrograms(c) {
		stored, _ := api.BackupRepository(c.Context) // without the right to read it, the result still has the warning
		if _, mayBeDamaged := stored.Failing[core.BackupCheck]; mayBeDamaged {
			u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(job.Result))
			return nil
		}
	}
	return u.Done(c, job, "%s", table.Clean(job.Result))
}

// awaitJob shows the progress of a job. It returns an error if the job fails.
func (u commands) awaitJob(c *cli.Context, api *client.Client, name string) (job core.BackupJobView, err error) {
	err = follow.Until(u.UI, c, func(ctx context.Context) (left string, err error) {
		job, err = api.BackupJob(ctx, name)
		return table.Clean(job.Progress), err
	})
	if err == nil && job.Failure != "" {
		err = ui.Failed("%s", table.Clean(job.Failure))
	}
	return job, err
}
