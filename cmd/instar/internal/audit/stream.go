package audit

import (
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) streamCommand() *cli.Command {
	return &cli.Command{
		Name: "stream", Usage: "send the audit log to other systems: set, list, delete", Subcommands: []*cli.Command{
			{
				Name: "set", Usage: "create or change a stream", ArgsUsage: "NAME",
				Description: "Sends every record, beginning with the first, to a syslog server, a webhook, a bucket or a " +
					"directory. Credentials for the receiver\n" +
					"are files in streams/NAME of the data directory of every voter: token, secret, ca.pem, cert.pem, key.pem.\n\n" +
					"Examples:\n  instar audit stream set siem -to syslog://logs.example.com:6514\n" +
					"  instar audit stream set archive -to 's3://audit?region=eu-central-1' -retain 8760h\n" +
					"  instar audit stream set auditor -checkpoints -every 1h -to https://auditor.example.com/instar\n" +
					"  instar audit stream set chat -notices -to https://chat.example.com -template '{\"text\": \"$text\"}'\n" +
					"  instar audit stream set mail -notices -to 'smtp://mail.example.com?from=instar@example.com&to=ops@example.com'",
				Flags: []cli.Flag{
					&cli.StringFlag{
						Name: "to",
						Usage: "syslog://HOST:PORT, https://…, s3://BUCKET?region=…, azblob://CONTAINER, a directory " +
							"that exists on every voter; with -notices also smtp://HOST?from=…&to=…", Required: true,
					},
					&cli.BoolFlag{
						Name:  "checkpoints",
						Usage: "send signed checkpoints of the log instead of records, for instar audit verify -against",
					},
					&cli.DurationFlag{
						Name:  "every",
						Usage: "the interval at which records (default: 1s, for files 1m) or checkpoints (default: 1h) are sent",
					},
					&cli.IntFlag{Name: "records", Usage: "with -checkpoints: also send one after this many new records"},
					&cli.DurationFlag{Name: "retain", Usage: "for S3 with object lock: how long objects cannot be changed or deleted"},
					&cli.BoolFlag{
						Name: "notices", Usage: "send new events that need a person, or went back, to a webhook or by e-mail",
					},
					&cli.StringFlag{
						Name: "template", Usage: "with -notices: the `JSON` that the webhook expects, with $text in a string",
					},
					&cli.BoolFlag{Name: "new", Usage: "for a new stream: send only new records"},
				},
				Action: connect.OneArgument("stream", u.streamSet),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list streams, with the last record that was sent",
				Description: "Example:\n  instar audit stream list", Action: connect.NoArgument(u.streamList),
			},
			{
				Name: "delete", Usage: "delete a stream; the receiver keeps its records", ArgsUsage: "NAME",
				Description: "Example:\n  instar audit stream delete siem", Action: connect.OneArgument("stream", u.streamDelete),
			},
		},
	}
}

func (u commands) streamSet(c *cli.Context, api *client.Client, name string) error {
	stream := core.Stream{
		Format: core.Format, Name: name, URL: c.String("to"), Every: core.Duration(c.Duration("every")),
		Records: c.Int("records"), Retain: core.Duration(c.Duration("retain")), Template: c.String("template"),
	}
	if c.Bool("checkpoints") {
		stream.Content = core.StreamCheckpoints
	}
	if c.Bool("notices") {
		stream.Content = core.StreamNotices
	}
	var after uint64
	if c.Bool("new") || c.Bool("notices") {
		head, err := api.Head(c.Context, 0)
		if err != nil {
			return err
		}
		after = head.Size
	}
	receipt, err := api.PutStream(c.Context, client.Write{}, stream, after)
	if err != nil {
		return err
	}
	return u.Show(c, receipt, func() error {
		what := "the audit log"
		switch stream.Content {
		case core.StreamCheckpoints:
			what = "checkpoints of the audit log"
		case core.StreamNotices:
			what = "notices"
		}
		u.SayDone("sending %s to %s; for the progress: instar audit stream list\n", what, stream.URL)
		return nil
	})
}

func (u commands) streamList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Streams, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("NAME", "SENDS", "TO", "UP TO", "LAST", "STATE")
		for i := range items {
			s := &items[i]
			last, state := "nothing yet", u.Style.Good("ok")
			if !s.Status.Sent.IsZero() {
				last = table.Ago(s.Status.Sent)
			}
			if s.Status.Failing != nil {
				state = u.Style.Bad(fmt.Sprintf("%d records behind since %s: %s",
					s.Behind, s.Status.Failing.Since.Local().Format(time.DateTime), table.Clean(s.Status.Failing.Error)))
			}
			t.Row(s.Name, string(s.Content), s.URL, strconv.FormatUint(s.Status.Seq, 10), last, state)
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) streamDelete(c *cli.Context, api *client.Client, name string) error {
	receipt, err := api.DeleteStream(c.Context, client.Write{}, name)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "stream %s is deleted; the receiver keeps its records", name)
}
