package observe

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) eventsCommand() *cli.Command {
	return &cli.Command{
		Name: "events", Usage: "show what has happened in the cluster",
		Description: "Examples:\n  instar events -since 24h\n  instar events -f -service shop\n\n" +
			"Events report rollouts, failed instances, nodes, drivers, members and snapshots. Each comes from a " +
			"record of the audit\n" +
			"log: instar audit show SEQ. With -f, -o json prints one object per line.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "f", Aliases: []string{"follow"}, Usage: "keep printing new events"},
			&cli.DurationFlag{Name: "since", Value: time.Hour, Usage: "how far back to begin"},
			&cli.Uint64Flag{Name: "after", Usage: "begin after the record `SEQ` instead"},
			&cli.BoolFlag{Name: "all", Usage: "begin with the first record"},
			&cli.StringFlag{Name: "service", Usage: "only events of this `SERVICE`"},
		},
		Action: connect.NoArgument(u.events),
	}
}

func (u commands) events(c *cli.Context, api *client.Client) error {
	want := client.Events{
		After: c.Uint64("after"), FromStart: c.Bool("all"), Since: c.Duration("since"), Follow: c.Bool("f"),
		Service: c.String("service"),
	}
	if want.Since <= 0 {
		return ui.Usage("-since %s must be greater than 0 (example: -since 24h)", want.Since)
	}
	format := ui.GlobalFlag(c, "o")
	if want.Follow && format == "yaml" {
		return ui.Usage("-f does not work with -o yaml").WithHint("-o json prints one object per line")
	}
	all := []core.Notice{} // collected for JSON and YAML without -f
	for n, err := range api.Notices(c.Context, want) {
		if err != nil {
			if c.Err() != nil && errors.Is(err, c.Err()) {
				return nil // interrupted by the user
			}
			return err
		}
		switch {
		case format == "table":
			err = u.notice(&n)
		case want.Follow:
			err = u.Emit(n)
		default:
			all = append(all, n)
		}
		if err != nil {
			return err
		}
	}
	if want.Follow {
		return nil
	}
	if !c.IsSet("since") && !want.FromStart && want.After == 0 {
		u.SayErr("these are the events of the last hour; -since 24h or -all shows earlier ones\n")
	}
	return u.Show(c, all, func() error { return nil }) // the table has been printed already
}

// notice prints an event as a line of text.
func (u commands) notice(n *core.Notice) error {
	mark := " "
	switch n.Severity {
	case core.SeverityCritical:
		mark = u.Style.Bad("!")
	case core.SeverityWarning:
		mark = u.Style.Warn("!")
	default: // no mark
	}
	_, err := fmt.Fprintf(u.Out, "%s  %s %s %s\n",
		u.Style.Faint(n.Time.Local().Format("2006-01-02 15:04:05")), mark, table.Pad(string(n.Topic), len("instance")),
		table.Clean(n.Message))
	return err
}
