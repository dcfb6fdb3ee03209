package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) backupReadCommands() []*cli.Command {
	return []*cli.Command{
		{
			Name: "status", Usage: "show the repository, its schedules and the latest jobs",
			Description: "Example:\n  instar backup status", Action: connect.NoArgument(u.backupStatus),
		},
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the backups in the repository",
			Description: "Example:\n  instar backup list", Action: connect.NoArgument(u.backupList),
		},
		{
			Name: "show", Usage: "show what a backup has and lacks; default: the newest", ArgsUsage: "[NAME]",
			Description: "Example:\n  instar backup show", Action: connect.Action(u.backupShow),
		},
		{
			Name: "files", Usage: "list or fetch files of a backup", ArgsUsage: "[PATH]",
			Description: "Examples:\n  instar backup files volumes/web/uploads\n" +
				"  instar backup files nodes/n1/instard.hcl -to instard.hcl",
			Flags: []cli.Flag{
				fromFlag(), &cli.StringFlag{Name: "to", Usage: "fetch it into a new `FILE`; a directory becomes a tar archive"},
			},
			Action: connect.Action(u.backupFiles),
		},
	}
}

func fromFlag() cli.Flag {
	return &cli.StringFlag{Name: "from", Usage: "the `NAME` of a backup, or a day or time for the newest one up to then"}
}

// backupChoice turns a local day or time into the form of the API. Any other text stays.
func backupChoice(text string) string {
	if day, err := time.ParseInLocation(time.DateOnly, text, time.Local); err == nil {
		return day.AddDate(0, 0, 1).Add(-time.Second).Format(time.RFC3339)
	}
	if at, err := ui.ParseTime(text, time.Local); err == nil && text != "" {
		return at.Format(time.RFC3339)
	}
	return text
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }

func (u commands) backupStatus(c *cli.Context, api *client.Client) (err error) {
	var s struct {
		core.BackupRepository
		Jobs []core.BackupJobView `json:"jobs"`
	}
	s.BackupRepository, err = api.BackupRepository(c.Context)
	if err == nil {
		s.Jobs, err = connect.All(c.Context, api.BackupJobs, client.List{})
	}
	if err != nil {
		return err
	}
	return u.Show(c, s, func() error {
		u.Say("backups go to %s\n", table.Clean(s.Address))
		if s.Paused {
			u.Say("%s paused since a restore: instar backup resume\n", u.Style.Warn("!"))
		}
		if s.AppendOnly {
			u.Say("  append-only: all backups stay\n")
		}
		if len(s.Exclude) > 0 {
			u.Say("  without %s\n", table.List(s.Exclude))
		}
		for i := range s.Schedules {
			u.Say("  %s\n", scheduleText(&s.Schedules[i]))
		}
		for _, name := range slices.Sorted(maps.Keys(s.Drills)) {
			last := s.Drills[name]
			u.Say("  drill of %s at %s: %s\n", name, localTime(last.At), table.Clean(last.Text()))
		}
		t := table.New("JOB", "ACTION", "BY", "STATE")
		for _, j := range s.Jobs {
			t.Row(j.Name, string(j.Action), cmp.Or(j.Schedule, j.By), table.Clean(cmp.Or(j.Progress, j.Failure, j.Result)))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) backupList(c *cli.Context, api *client.Client) error {
	all, err := api.Backups(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, all, func() error {
		t := table.New("NAME", "TIME", "CLUSTER", "SCHEDULE", "SIZE", "STATE")
		for _, b := range all {
			state := u.Style.Good("complete")
			if len(b.Lacks) > 0 {
				state = u.Style.Warn("lacks " + table.Clean(english.Some(b.Lacks, 3)))
			}
			if len(b.Damaged) > 0 {
				state = u.Style.Bad("damaged: ") + state
			}
			if core.IsFuture(b.Time, time.Now()) {
				state += u.Style.Warn("; dated in the future")
			}
			t.Row(b.Name, localTime(b.Time), b.Cluster, b.Schedule, table.Size(b.Bytes), state)
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}

		repository, err := api.BackupRepository(c.Context)
		if check, fails := repository.Failing[core.BackupCheck]; fails {
			u.Say("%s a check has failed at %s; until `instar backup check` passes, no backup is known to be whole\n",
				u.Style.Warn("!"), localTime(check.Since))
		}
		return err
	})
}

func (u commands) backupShow(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one backup")
	}
	b, err := api.Backup(c.Context, backupChoice(c.Args().First()))
	if err != nil {
		return err
	}
	return u.Show(c, b, func() error {
		u.printBackup(&b)
		t := table.New("PART", "NODE", "TAKEN", "SIZE", "RESTIC", "READ LIVE FROM")
		for _, p := range b.Parts {
			t.Row(p.Text(), p.Node, localTime(p.Taken), table.Size(p.Bytes), fmt.Sprintf("%.8s", p.Snapshot), p.Source)
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) printBackup(b *core.Backup) {
	u.Say("backup %s of cluster %s   %s   %s, %d records\n", b.Name, b.Cluster, localTime(b.Time), table.Size(b.Bytes),
		b.Records)
	if core.IsFuture(b.Time, time.Now()) {
		u.Say("%s it is dated in the future, so a clock is or was wrong\n", u.Style.Warn("!"))
	}
	if len(b.Damaged) > 0 {
		u.Say("%s damaged: %s\n", u.Style.Bad("!"), table.Clean(english.And(b.Damaged)))
	}
	for _, gap := range b.Missing {
		u.Say("%s lacks %s\n", u.Style.Bad("!"), table.Clean(gap.What+": "+gap.Reason))
	}
	for _, part := range b.Parts {
		for _, warning := range part.Warnings {
			u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(part.Text()+": "+warning))
		}
	}
	for _, gap := range b.Omitted {
		u.Say("  without %s\n", table.Clean(gap.What+": "+gap.Reason))
	}
	for _, need := range b.Unsaved {
		u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(need.Service+": "+need.Sentence()))
	}
}

func (u commands) backupFiles(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one path")
	}
	list, err := api.BackupFiles(c.Context, backupChoice(c.String("from")), c.Args().First())
	if err != nil {
		return err
	}
	if c.IsSet("to") {
		return u.fetchFile(c, api, &list, c.String("to"))
	}
	return u.Show(c, list, func() error {
		t := table.New("MODE", "OWNER", "SIZE", "CHANGED", "PATH")
		for _, f := range list.Items {
			t.Row(f.Mode, fmt.Sprint(f.UID, ":", f.GID), table.Size(f.Bytes), localTime(f.Modified), table.Clean(f.Path))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) fetchFile(c *cli.Context, api *client.Client, list *core.BackupFiles, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return ui.Failed("%s exists", to).WithHint("give -to the name of a new file")
	}
	file, err := os.CreateTemp(filepath.Dir(to), ".backup-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }() // it has been renamed, unless there was an error
	err = errors.Join(api.DownloadBackupFile(c.Context, file, list.Backup, c.Args().First()), file.Sync(), file.Close())
	if err == nil {
		err = durable.Rename(file.Name(), to)
	}
	if err != nil {
		return err
	}
	return u.Done(c, list, "%s of backup %s is in %s", c.Args().First(), list.Backup, to)
}
