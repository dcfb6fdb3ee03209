package backup

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/textfile"
)

func (u commands) backupSetupCommands() []*cli.Command {
	keep := func(name, periods string) cli.Flag {
		return &cli.IntFlag{Name: "keep-" + name, Usage: "keep the last backup of each of the latest `N` " + periods}
	}
	return []*cli.Command{
		{
			Name: "init", Usage: "create or open the repository; run it again to change its settings", ArgsUsage: "ADDRESS",
			Description: "Without -password-file, it makes a password and shows it once.\n\n" +
				"Example:\n  instar backup init s3:https://store.example/backups -password-file password -env-file store.env",
			Flags: append(accessFlags(), ui.ReasonFlag(),
				&cli.BoolFlag{Name: "append-only", Usage: "never delete backups, because the store forbids it"},
				&cli.IntFlag{Name: "upload-limit", Usage: "limit each upload to `N` KiB a second"},
				&cli.StringSliceFlag{Name: "exclude", Usage: "leave out a `SERVICE/VOLUME`; * matches any name (may be repeated)"},
			),
			Action: connect.OneArgument("address", u.backupInit),
		},
		{
			Name: "schedule", Usage: "create, change or delete a schedule, or list them", ArgsUsage: "NAME|list",
			Description: "Examples:\n  instar backup schedule nightly -at @daily -zone Europe/Berlin -keep-daily 14\n" +
				"  instar backup schedule list",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "at", Usage: "the `TIMES`, as in a crontab: \"0 3 * * *\""},
				&cli.StringFlag{Name: "zone", Value: "UTC", Usage: "the time `ZONE` of -at"},
				&cli.IntFlag{Name: "keep-last", Usage: "keep the latest `N` backups"},
				keep("daily", "days"), keep("weekly", "weeks"), keep("monthly", "months"), keep("yearly", "years"),
				&cli.DurationFlag{
					Name: "check-within", DefaultText: "30d",
					Usage: "read a share of the repository after each backup, and all of it within this `TIME`; 0: no checks",
				},
				&cli.BoolFlag{Name: "drill", Usage: "run a drill after each backup"},
				&cli.StringSliceFlag{Name: "drill-service", Usage: "as -drill, but only of this `SERVICE` (may be repeated)"},
				&cli.BoolFlag{Name: "delete", Usage: "delete the schedule; its backups stay"},
				ui.ReasonFlag(),
			},
			Action: u.backupScheduleByVerb,
		},
		{
			Name: "resume", Usage: "let a restored cluster make backups again",
			Description: "Also resumes audit streams, notifications, renewals of certificates, reports to forges and " +
				"schedules of snapshots.\nDo not run it in a trial.\n\nExample:\n  instar backup resume",
			Flags: []cli.Flag{ui.ReasonFlag()},
			Action: connect.NoArgument(func(c *cli.Context, api *client.Client) error {
				receipt, err := api.ResumeBackups(c.Context, connect.Write(c))
				if err != nil {
					return err
				}
				return u.Done(c, receipt, "backups are resumed")
			}),
		},
	}
}

func accessFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "password-file", Usage: "the `FILE` with the password of the repository"},
		&cli.StringFlag{
			Name: "env-file", Usage: "a `FILE` with the store's credentials as NAME=VALUE; default: your environment",
		},
	}
}

// readAccess reads the flags of accessFlags. Without -password-file it makes a password.
func readAccess(c *cli.Context, address string) (access restic.Access, err error) {
	access = restic.Access{Address: address, Password: rand.Text(), Env: map[string]string{}}
	if c.IsSet("password-file") {
		text, err := textfile.Read(c.String("password-file"))
		if err != nil {
			return access, fmt.Errorf("-password-file: %w", err)
		}
		access.Password = strings.TrimSpace(string(text)) // as restic does
	}
	for _, name := range restic.CredentialNames(address) {
		if value := os.Getenv(name); value != "" {
			access.Env[name] = value
		}
	}
	if c.IsSet("env-file") {
		access.Env, err = readEnvFile(c.String("env-file"))
	}
	if err == nil {
		err = access.Validate()
	}
	return access, err
}

var envLine = regexp.MustCompile(`^(?:export\s+)?(\w+)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s"']*))(?:\s+#.*)?$`)

// readEnvFile expands nothing, because a key may contain a dollar sign.
func readEnvFile(path string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("-env-file: %w", err)
	}
	env := map[string]string{}
	for i, line := range strings.Split(string(textfile.Lines(text)), "\n") {
		line = strings.TrimSpace(line)
		if m := envLine.FindStringSubmatch(line); m != nil {
			env[m[1]] = m[2] + m[3] + m[4]
		} else if line != "" && line[0] != '#' {
			return nil, ui.Usage("%s:%d: expected NAME=VALUE; put a value with spaces in quotes", path, i+1)
		}
	}
	return env, nil
}

func (u commands) backupInit(c *cli.Context, api *client.Client, address string) error {
	access, err := readAccess(c, address)
	if err != nil {
		return err
	}
	current, err := api.BackupRepository(c.Context)
	if err != nil && !core.IsNotFound(err) {
		return err
	}
	settings := current.BackupSettings
	if c.IsSet("append-only") {
		settings.AppendOnly = c.Bool("append-only")
	}
	if c.IsSet("upload-limit") {
		settings.UploadLimit = c.Int("upload-limit")
	}
	if c.IsSet("exclude") {
		settings.Exclude = slices.DeleteFunc(ui.ListFlag(c, "exclude"), func(p string) bool { return p == "" })
	}
	if !c.IsSet("password-file") { // before the request, which can fail after it has created the repository
		if current.Address == restic.Redact(address) {
			return ui.Usage("this repository exists: give its password with -password-file")
		}
		u.Say("a new repository gets this password, which is shown only once: %s\n", access.Password)
	}
	done := u.Waiting("opening the repository")
	stored, err := api.InitBackups(c.Context, connect.Write(c), core.BackupInit{
		Address: address, Password: access.Password, Env: access.Env, Settings: &settings,
	})
	done()
	if err != nil {
		return err
	}
	return u.Show(c, stored, func() error {
		u.SayDone("backups go to %s\n", stored.Address)
		if len(access.Env) > 0 {
			u.Say("  the cluster keeps %s as a secret\n", english.And(slices.Sorted(maps.Keys(access.Env))))
		}
		u.Say("  keep the address, the password and the credentials outside the cluster: a restore needs them\n")
		u.SayWarnings(stored.Warnings)
		return nil
	})
}

// backupScheduleByVerb lets the verbs of other commands work. They are no subcommands, because a schedule may have such
// a name.
func (u commands) backupScheduleByVerb(c *cli.Context) error {
	verb := c.Args().First()
	isRemoval := slices.Contains([]string{"remove", "rm", "delete"}, verb)
	if hasVerb := isRemoval || verb == "set"; !hasVerb || c.NArg() != 2 {
		return connect.OneArgument("schedule", u.backupSchedule)(c)
	}

	if isRemoval {
		if err := c.Set("delete", "true"); err != nil {
			return err
		}
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	return u.backupSchedule(c, api, c.Args().Get(1))
}

func (u commands) backupSchedule(c *cli.Context, api *client.Client, name string) error {
	isChange := c.Bool("delete") || c.IsSet("at")
	if !isChange && (name == "list" || name == "ls") {
		return u.backupScheduleList(c, api)
	}

	if c.Bool("delete") == c.IsSet("at") {
		return ui.Usage("expected either -at or -delete").WithHint("`instar backup schedule list` lists the schedules")
	}
	if c.Bool("delete") {
		receipt, err := api.DeleteBackupSchedule(c.Context, connect.Write(c), name)
		if err != nil {
			return err
		}
		return u.Done(c, receipt, "schedule %s is deleted; its backups stay", name)
	}
	s := core.BackupSchedule{Name: name, At: c.String("at"), Zone: c.String("zone"), Keep: core.BackupKeep{
		Last: c.Int("keep-last"), Daily: c.Int("keep-daily"), Weekly: c.Int("keep-weekly"),
		Monthly: c.Int("keep-monthly"), Yearly: c.Int("keep-yearly"),
	}}
	if c.IsSet("check-within") {
		within := core.Duration(c.Duration("check-within"))
		s.CheckWithin = &within
	}
	if c.Bool("drill") || c.IsSet("drill-service") {
		s.Drill = &core.BackupDrillRequest{Services: ui.ListFlag(c, "drill-service")}
	}
	receipt, err := api.PutBackupSchedule(c.Context, connect.Write(c), s)
	if err != nil {
		return err
	}
	_, _ = u.sayReplacements(c, api, "each backup") // the schedule is set, and the result of each backup says it, too
	return u.Done(c, receipt, "%s", scheduleText(&s))
}

func (u commands) backupScheduleList(c *cli.Context, api *client.Client) error {
	repository, err := api.BackupRepository(c.Context)
	if err != nil && !core.IsNotFound(err) {
		return err
	}

	return u.Show(c, append([]core.BackupSchedule{}, repository.Schedules...), func() error {
		for i := range repository.Schedules {
			u.Say("%s\n", scheduleText(&repository.Schedules[i]))
		}
		switch {
		case err != nil:
			u.Say("no schedules, and no repository: instar backup init ADDRESS\n")
		case len(repository.Schedules) == 0:
			u.Say("no schedules; add one: instar backup schedule nightly -at @daily -keep-daily 14\n")
		case repository.Paused:
			u.Say("%s paused since a restore: instar backup resume\n", u.Style.Warn("!"))
		}
		return nil
	})
}

func scheduleText(s *core.BackupSchedule) string {
	var kept []string
	rules := []string{"latest", "daily", "weekly", "monthly", "yearly"}
	for i, n := range []int{s.Keep.Last, s.Keep.Daily, s.Keep.Weekly, s.Keep.Monthly, s.Keep.Yearly} {
		if n > 0 {
			kept = append(kept, fmt.Sprint(n, " ", rules[i]))
		}
	}
	if kept == nil {
		kept = []string{"all"}
	}

	text := fmt.Sprintf("schedule %s runs at %q %s, and keeps %s", s.Name, s.At, s.Zone, english.And(kept))
	switch {
	case s.CheckWithin == nil:
	case *s.CheckWithin == 0:
		text += "; it checks no data"
	default:
		text += "; it checks all data within " + table.Span(s.CheckWithin.Std())
	}
	if s.Drill != nil {
		text += "; a drill of " + cmp.Or(english.And(s.Drill.Services), "all services") + " follows"
	}
	return text
}
