package backup

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) backupRestoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore the data of a service, or with -all a lost cluster", ArgsUsage: "[SERVICE]",
		Description: "The current data of the service becomes a volume snapshot. The files of a host directory\n" +
			"are set aside. With -all, the exit code is 0 only if all that served at the backup serves again.\n\n" +
			"Examples:\n  instar backup restore db -from 2026-12-24\n" +
			"  instar backup restore -all -repository s3:https://store.example/backups -password-file password",
		Flags: slices.Concat([]cli.Flag{
			fromFlag(),
			&cli.StringFlag{Name: "node", Usage: "the `NODE` that gets the data if its own one is gone"},
			&cli.StringFlag{Name: "as", Usage: "give the data to another `SERVICE`, which you can apply afterwards"},
			&cli.StringFlag{Name: "volume", Usage: "restore only the volume with this `NAME`"},
			&cli.BoolFlag{Name: "keep-directories", Usage: "use host directories that have files as they are"},
			&cli.BoolFlag{Name: "plan", Usage: "only say which data the service would get, and where newer data is"},
			&cli.BoolFlag{Name: "accept-older", Usage: "restore although a copy has newer data, which is set aside"},
			&cli.BoolFlag{Name: "in-place", Usage: "on a disk without room: stop, delete the current data, then fetch"},
			&cli.BoolFlag{Name: "all", Usage: "on an empty node: restore the cluster, its secrets and all data"},
			&cli.StringFlag{Name: "repository", Usage: "with -all: the `ADDRESS` of the repository"},
			&cli.BoolFlag{Name: "without-secrets", Usage: "with -all: do not restore the secrets; you must set them again"},
			&cli.BoolFlag{Name: "with-targets", Usage: "with -all, on the node: show missing targets and drivers, ask, install"},
			&cli.StringFlag{Name: "config", Value: "/etc/instar/instard.hcl", Usage: "with -with-targets: instard's `FILE`"},
			&cli.StringFlag{Name: "data-dir", Usage: "with -with-targets: instard's data `DIR`, if the file has none"},
			acceptDamageFlag("with -all: "),
			ui.YesFlag(),
		}, accessFlags(), jobFlags()),
		Action: connect.Action(u.backupRestore),
	}
}

func (u commands) backupRestore(c *cli.Context, api *client.Client) error {
	if c.Bool("all") && c.Bool("plan") {
		return ui.Usage("-plan is for one service; -all shows the backup, and asks")
	}
	if c.Bool("all") && c.IsSet("volume") {
		return ui.Usage("-volume is for one service")
	}
	if c.Bool("all") && c.Bool("in-place") {
		return ui.Usage("-in-place is for one service")
	}
	if c.Bool("all") {
		return u.restoreSite(c, api)
	}
	if slices.ContainsFunc([]string{"repository", "password-file", "env-file", "without-secrets"}, c.IsSet) {
		return ui.Usage("only -all opens a repository; a service is restored from that of the cluster")
	}
	if slices.ContainsFunc([]string{"with-targets", "config", "data-dir"}, c.IsSet) {
		return ui.Usage("-with-targets, -config and -data-dir need -all")
	}
	service, err := ui.OneArgument(c, "service")
	if err != nil {
		return err
	}
	how := core.BackupRestoreRequest{
		From: backupChoice(c.String("from")), Node: c.String("node"), As: c.String("as"), Plan: true,
		AcceptOlder: c.Bool("accept-older"), Volume: c.String("volume"), KeepDirectories: c.Bool("keep-directories"),
		InPlace: c.Bool("in-place"),
	}
	plan, err := api.RestoreFromBackup(c.Context, connect.Write(c), service, how)
	if err != nil {
		return err
	}

	report := follow.NewDataReport(u.UI, c, api)
	for _, t := range plan.Transfers {
		report.Note("%s (%s) goes from backup %s to node %s", t.Text(), table.Size(t.Bytes), plan.Backup, t.Node)
		switch {
		case t.InPlace:
			report.InPlace = true
			report.Plan(t.Service, placeOf(&t.BackupPart))
			report.Warn("the current data of %s is deleted for good, and %s is down until the fetch has ended",
				t.Text(), t.Service)
		case t.IsManaged():
			report.Plan(t.Service, placeOf(&t.BackupPart))
		case t.IfEmpty:
			report.Note("%s gets the data of %s, unless it has files", t.Source, follow.Moment(t.Taken))
		default:
			report.Note("%s gets the data of %s. All services that use it restart, and its files are set aside",
				t.Source, follow.Moment(t.Taken))
		}
	}
	services, saved := []string{plan.Service}, savedMembers(&plan)
	if len(saved) > 0 {
		services = connect.Services(c.Context, api, plan.Service)
		report.PlanMembers(plan.Service, services, saved)
	}
	if c.Bool("plan") {
		return u.Show(c, plan, func() error { return nil })
	}
	if err := u.Confirm(c, "Restore "+plan.Service+" from backup "+plan.Backup+"?"); err != nil {
		return err
	}

	how.From, how.Plan = plan.Backup, false
	job, err := api.RestoreFromBackup(c.Context, connect.Write(c), service, how)
	if err == nil && len(saved) > 0 {
		err = u.awaitEnsemble(c, api, &job)
	}
	if err == nil {
		job, err = u.awaitJob(c, api, job.Name)
	}
	if err != nil {
		return err
	}
	if err := u.Done(c, job, "%s", table.Clean(job.Result)); err != nil {
		return err
	}

	report.Said = job.Result
	report.Services(services...)
	for _, t := range plan.Transfers {
		if t.IsManaged() {
			report.Result(t.Service, placeOf(&t.BackupPart))
		} else if !t.IfEmpty {
			data, _ := report.Read(plan.Service)
			report.Tasks(data, t.Taken)
		}
	}
	return nil
}

func placeOf(p *core.BackupPart) core.DataPlace {
	return core.DataPlace{Kind: core.DataBackup, Volumes: p.Volumes, Taken: p.Taken, Revision: p.Revision}
}
