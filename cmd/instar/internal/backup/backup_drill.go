package backup

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) backupDrillCommand() *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "restore a backup in a sandbox, and check its services", ArgsUsage: "[SERVICE…]",
		Description: "The sandbox is on the leader, and reaches nothing. The exit code is 1 if a service fails, or if a\n" +
			"named one cannot be tested.\n\nExample:\n  instar backup drill db",
		Flags: append(jobFlags(), fromFlag(),
			&cli.StringFlag{Name: "job", Usage: "begin none, but follow or show the drill or rehearsal `NAME`"}),
		Action: connect.Action(u.backupDrill),
	}
}

func (u commands) backupDrill(c *cli.Context, api *client.Client) error {
	if !c.IsSet("job") {
		what := core.BackupDrillRequest{Services: c.Args().Slice(), From: backupChoice(c.String("from"))}
		job, err := api.DrillBackup(c.Context, connect.Write(c), what)
		if err != nil {
			return err
		}
		return follow.Drill(u.UI, c, api, job.Name)
	}

	if c.NArg() > 0 || c.IsSet("from") {
		return ui.Usage("-job takes no service and no -from")
	}
	job, err := api.BackupJob(c.Context, c.String("job"))
	if err != nil {
		return err
	}
	if !job.Action.UsesSandbox() {
		return ui.Usage("job %s is not a drill", job.Name).WithHint("`instar backup status` lists the jobs")
	}
	return follow.Drill(u.UI, c, api, job.Name)
}
