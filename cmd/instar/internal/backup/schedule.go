package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) scheduleCommand(artifacts, keep, keepFor cli.Flag) *cli.Command {
	return &cli.Command{Name: "schedule", Usage: "automatic snapshots: set, list, delete", Subcommands: []*cli.Command{
		{
			Name: "set", Usage: "create or change a schedule", ArgsUsage: "NAME",
			Description: "Example:\n  instar snapshot schedule set nightly -every 24h -to " +
				"s3://backups?region=eu-central-1 -keep 30 -artifacts",
			Flags: []cli.Flag{
				&cli.DurationFlag{Name: "every", Usage: "the interval between snapshots", Required: true},
				&cli.StringFlag{Name: "to", Usage: "a directory that exists on every voter, or a bucket", Required: true},
				artifacts, keep, keepFor,
				&cli.BoolFlag{
					Name:  "volumes",
					Usage: "include the data of services; each time, a snapshot of their volumes is taken first",
				},
				acceptMissingFlag(), encryptFlag(),
			},
			Action: connect.OneArgument("schedule", u.scheduleSet),
		},
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list schedules, with their last snapshot",
			Description: "Example:\n  instar snapshot schedule list", Action: connect.NoArgument(u.scheduleList),
		},
		{
			Name: "delete", Usage: "delete a schedule; its snapshots stay", ArgsUsage: "NAME",
			Description: "Example:\n  instar snapshot schedule delete nightly",
			Action:      connect.OneArgument("schedule", u.scheduleDelete),
		},
	}}
}

func (u commands) scheduleSet(c *cli.Context, api *client.Client, name string) error {
	schedule := core.Schedule{
		Format: core.Format, Name: name, Every: core.Duration(c.Duration("every")), URL: c.String("to"),
		Keep: c.Int("keep"), KeepFor: core.Duration(c.Duration("keep-for")), Artifacts: c.Bool("artifacts"),
		Volumes: c.Bool("volumes"), Encrypt: c.Bool("encrypt"),
	}
	if accepted := ui.ListFlag(c, "accept-missing"); len(accepted) > 0 {
		schedule.Accepted = &core.AcceptedMissing{Volumes: accepted}
	}
	receipt, err := api.PutSchedule(c.Context, client.Write{}, schedule)
	if err != nil {
		return err
	}
	if schedule.Volumes && !schedule.Encrypt {
		u.SayErr("%s %s\n", u.Style.Warn("!"), notEncrypted)
	}
	return u.Done(c, receipt, "one snapshot every %s, to %s", c.Duration("every"), c.String("to"))
}

func (u commands) scheduleList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Schedules, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("NAME", "EVERY", "TO", "KEEPS", "LAST", "STATE")
		for i := range items {
			s := &items[i]
			last, state := "none yet", u.Style.Good("ok")
			if s.Last != nil {
				last = table.Ago(s.Last.Time) + ", " + table.Size(s.Last.Bytes)
			}
			if s.Encrypt {
				state += ", encrypted"
			}
			if s.Accepted != nil {
				state += ", without " + table.Clean(strings.Join(s.Accepted.Volumes, ", "))
			}
			if s.Failing != nil {
				state = u.Style.Bad("failing since " + s.Failing.Since.Local().Format(time.DateTime) + ": " +
					table.Clean(s.Failing.Error))
			}
			t.Row(s.Name, s.Every.String(), s.URL, keeps(s), last, state)
		}
		return t.Write(u.Out, u.Style)
	})
}

func keeps(s *core.Schedule) string {
	var parts []string
	if s.Keep > 0 {
		parts = append(parts, fmt.Sprintf("the newest %d", s.Keep))
	}
	if s.KeepFor > 0 {
		parts = append(parts, s.KeepFor.String())
	}
	if len(parts) == 0 {
		return "all"
	}
	return strings.Join(parts, ", ")
}

func (u commands) scheduleDelete(c *cli.Context, api *client.Client, name string) error {
	receipt, err := api.DeleteSchedule(c.Context, client.Write{}, name)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "schedule %s is deleted; its snapshots stay", name)
}
