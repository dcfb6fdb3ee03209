package audit

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/recorddiff"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) auditCommand() *cli.Command {
	key := &cli.StringSliceFlag{
		Name: "key", Usage: "the public `KEY` of a node that must have signed, or a file with it (may be repeated)",
	}
	return &cli.Command{
		Name: "audit", Usage: "the audit log: list, show, verify, export, prove, stream", Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list records, newest first",
				Description: "Examples:\n  instar audit list -people\n  instar audit list -object service/shop -since 24h",
				Flags: []cli.Flag{
					&cli.IntFlag{Name: "n", Usage: "the number of records; 0: all", Value: 50},
					&cli.BoolFlag{Name: "people", Usage: "leave out what instar has done by itself"},
					&cli.StringFlag{Name: "principal", Usage: "only records of this `PRINCIPAL`"},
					&cli.StringFlag{Name: "verb", Usage: "only this `VERB`, or group of verbs, for example service"},
					&cli.StringFlag{Name: "object", Usage: "only records that write this object: KIND/ID, or KIND"},
					&cli.StringFlag{Name: "since", Usage: "a time, or a duration before now"},
					&cli.StringFlag{Name: "until", Usage: "likewise; a day means its start"},
				}, Action: connect.NoArgument(u.auditList),
			},
			{
				Name: "show", Usage: "show who has changed what in a record, and all that it wrote", ArgsUsage: "SEQ",
				Description: "Example:\n  instar audit show 17", Action: connect.OneArgument("record", u.auditShow),
			},
			{
				Name: "verify", Usage: "verify the whole log: hashes, root, signatures, and order", ArgsUsage: "[FILE]",
				Description: "With a FILE from instar audit export, it needs no daemon. -against compares the log with " +
					"copies outside the cluster:\n" +
					"checkpoints and records that instar audit stream has sent, an earlier export, or a report. Only " +
					"that detects a log that was rewritten.\n\n" +
					"Examples:\n  instar audit verify log.instar -key node.pub\n  instar audit verify -against /archive/checkpoints",
				Flags: []cli.Flag{
					key, &cli.StringSliceFlag{
						Name: "against", Usage: "a file, folder or URL with published checkpoints or records (may be repeated)",
					},
				}, Action: u.auditVerify,
			},
			u.streamCommand(),
			{
				Name: "export", Usage: "write the whole log to a file, which can be verified offline", ArgsUsage: "FILE",
				Description: "Example:\n  instar audit export log.instar", Action: connect.OneArgument("file", u.auditExport),
			},
			{
				Name: "prove", Usage: "prove that a record is in the log, or check such a proof", ArgsUsage: "SEQ | PROOF-FILE",
				Description: "With the number of a record, it writes a proof as JSON, from the daemon or, with -file, " +
					"from an export.\n" +
					"With a file, it checks the proof in it, offline.\n\nExample:\n  instar audit prove 17 > proof.json\n" +
					"  instar audit prove proof.json",
				Flags: []cli.Flag{
					key, &cli.StringFlag{Name: "file", Usage: "make the proof from an export instead of the daemon"},
				},
				Action: u.auditProve,
			},
		},
	}
}

func (u commands) auditList(c *cli.Context, api *client.Client) error {
	since, err := ui.ParseTime(c.String("since"), time.Local)
	if err != nil {
		return err
	}
	until, err := ui.ParseTime(c.String("until"), time.Local)
	if err != nil {
		return err
	}
	if !until.IsZero() && !since.Before(until) {
		return ui.Usage("the period is empty: -since %s -until %s", c.String("since"), c.String("until")).
			WithHint("a day means its start, so give -until the next day")
	}
	filter := client.Records{
		Principal: c.String("principal"), Verb: c.String("verb"), Object: c.String("object"), Since: since, Until: until,
	}
	if c.Bool("people") {
		filter.Without = strings.Join(recorddiff.OwnPrincipals, ",")
	}
	if c.Int("n") < 0 {
		return ui.Usage("-n %d is negative; -n 0 lists all records", c.Int("n"))
	}

	records, rest, err := u.records(c, api, filter, cmp.Or(c.Int("n"), math.MaxInt-1))
	if core.CodeOf(err) == core.CodeCorrupt && len(records) > 0 && !ui.ForPrograms(c) { // those after a hole
		return cmp.Or(u.printRecords(c.Context, historyOf(api), records), err)
	}
	if err != nil {
		return err
	}

	err = u.Show(c, records, func() error {
		if len(records) == 0 && filter.Principal+filter.Verb+filter.Object != "" {
			u.SayErr("no record matches; filters take whole names, for example -principal token:ci -object service/shop\n")
		}
		return u.printRecords(c.Context, historyOf(api), records)
	})
	if rest != "" {
		u.SayErr("the list ends after %s, and %s; -n 0 lists all\n", english.Count(len(records), "record"), rest)
	}
	return err
}

// records reads pages until there are n records, or no more. rest says what is known of older ones; empty: none match.
func (u commands) records(
	c *cli.Context, api *client.Client, filter client.Records, n int,
) (out []core.Record, rest string, _ error) {
	out = []core.Record{}
	for len(out) < n {
		filter.Limit = min(n+1-len(out), 1000) // one more shows whether the list is cut
		p, err := api.Records(c.Context, filter)
		if err != nil {
			return out, "", err
		}

		out = append(out, p.Items...)
		if len(out) > n {
			return out[:n], "there are older ones", nil
		}
		if p.Next == "" {
			return out, "", nil
		}

		filter.Before, err = strconv.ParseUint(p.Next, 10, 64)
		if err != nil {
			return nil, "", core.Errorf(core.CodeInternal, "the cursor %q of the daemon is not a number", p.Next)
		}
	}

	// To be sure, the daemon might have to search years of records.
	return out, "there may be older ones", nil
}

func (u commands) auditExport(c *cli.Context, api *client.Client, path string) error {
	if path == "-" && ui.ForPrograms(c) {
		return ui.Usage("an export has its own format, so - does not work with -o %s", ui.GlobalFlag(c, "o")).
			WithHint("name a file, or omit -o")
	}
	body, err := api.Export(c.Context)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // copy reports a body that broke off
	if path == "-" {
		_, err := io.Copy(&u.Result, body)
		return err
	}
	n, err := durable.WriteFrom(path, body, 0o600)
	if err != nil {
		return fmt.Errorf("export broke off after %d bytes: %w", n, err)
	}
	u.SayErr("wrote %s, %s; verify it with: instar audit verify %s\n", path, table.Size(n), path)
	return u.Show(c, map[string]any{"file": path, "bytes": n}, func() error { return nil })
}
