package audit

import (
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/evidence"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	compliance "github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) reportCommand() *cli.Command {
	key := &cli.StringSliceFlag{
		Name: "key", Usage: "the public `KEY` of a node that must have signed, or a file with it (may be repeated)",
	}
	against := &cli.StringSliceFlag{
		Name: "against",
		Usage: "an earlier report, or a file, folder or URL with published checkpoints or records of the log (may be " +
			"repeated)",
	}
	return &cli.Command{
		Name: "report", Usage: "compliance reports for auditors: create, verify", Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a signed report for the controls of a framework",
				Description: "The report is an HTML page without scripts, or JSON if the file name ends with .json. It " +
					"contains the audit records that prove\n" +
					"each line, with all declarations; -hashes replaces them by hashes. The last day is included: -to " +
					"2026-03-31 ends at midnight\n" +
					"after that day.\n\n" +
					"Examples:\n  instar report create -framework soc2 -from 2026-01-01 -to 2026-03-31 -out q1.html\n" +
					"  instar report create -framework iso27001 -from 2026-01-01 -zone Europe/Berlin -o json",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "framework", Usage: "soc2 or iso27001", Required: true},
					&cli.StringFlag{Name: "from", Usage: "the begin: a day, a time, or a duration before now", Required: true},
					&cli.StringFlag{Name: "to", Usage: "the end, likewise (default: now)"},
					&cli.StringFlag{Name: "zone", Usage: "the time `ZONE` of days and of the page", Value: "UTC"},
					&cli.StringSliceFlag{Name: "out", Usage: "the `FILE` to write; - is standard output (may be repeated)"},
					&cli.BoolFlag{
						Name: "hashes", Usage: "include only hashes of the records, for readers who may not see the declarations",
					},
					against,
				},
				Action: u.reportCreate,
			},
			{
				Name: "verify", Usage: "verify a report without the cluster", ArgsUsage: "FILE",
				Description: "Checks the signature, that the cited records are in the log, and that every line follows " +
					"from them. -against also detects a log that\n" +
					"was rewritten since an earlier report or checkpoint. -log computes the whole report again from a " +
					"file of instar audit export.\n\n" +
					"Examples:\n  instar report verify q1.html -key node.pub\n  instar report verify q2.html -against q1.html",
				Flags:  []cli.Flag{key, against, &cli.StringFlag{Name: "log", Usage: "the `FILE` of an export of the log"}},
				Action: u.reportVerify,
			},
		},
	}
}

func reportRequest(c *cli.Context) (client.ReportRequest, error) {
	r := client.ReportRequest{Framework: c.String("framework"), Zone: c.String("zone"), Hashes: c.Bool("hashes")}
	if _, known := compliance.FrameworkOf(r.Framework); !known {
		return r, ui.Usage("unknown framework %q", r.Framework).WithHint("-framework soc2 or -framework iso27001")
	}
	zone, err := time.LoadLocation(r.Zone)
	if err != nil || r.Zone == "Local" {
		return r, ui.Usage("unknown time zone %q", r.Zone).WithHint("UTC, or a name such as Europe/Berlin")
	}
	r.From, err = ui.ParseDayOrTime(c.String("from"), zone, false)
	if err != nil {
		return r, err
	}
	r.To, err = ui.ParseDayOrTime(c.String("to"), zone, true)
	if err != nil {
		return r, err
	}
	if !r.To.IsZero() && !r.From.Before(r.To) {
		return r, ui.Usage("the period ends before it begins: -from %s -to %s", c.String("from"), c.String("to"))
	}
	return r, nil
}

func (u commands) reportCreate(c *cli.Context) error {
	if err := ui.NoArgument(c); err != nil {
		return err
	}
	request, err := reportRequest(c)
	if err != nil {
		return err
	}
	_, err = evidence.MakeReport(u.UI, c, request, request.Framework+"-"+request.From.Format(time.DateOnly)+".html")
	return err
}

func (u commands) reportVerify(c *cli.Context) error {
	path, err := ui.OneArgument(c, "report")
	if err != nil {
		return err
	}
	known, err := trust(c)
	if err != nil {
		return err
	}
	known.Published, err = evidence.ReadAgainst(u.UI, c, known)
	if err != nil {
		return err
	}
	file, err := evidence.ReadReport(path)
	if err != nil {
		return err
	}
	var result compliance.Result
	if log := c.String("log"); log != "" {
		result, err = compliance.VerifyWith(file, known, func() (io.ReadCloser, error) { return os.Open(log) })
	} else {
		result, err = compliance.Verify(file, known)
	}
	if err != nil {
		if core.CodeOf(err) == core.CodeCorrupt && !ui.ForPrograms(c) {
			u.Say("%s %s\n", u.Style.Bad("NOT VERIFIED"), table.Clean(path))
		}
		return err
	}
	return u.Show(c, result, func() error { u.printVerified(path, &result); return nil })
}

func (u commands) printVerified(path string, r *compliance.Result) {
	u.Say("%s %s\n  signed by %s", u.Style.Good("VERIFIED"), table.Clean(path), table.Clean(r.SignedBy))
	if r.Trusted {
		u.Say(", with a key that you trust\n")
	} else {
		u.Say(", with a key from the log itself; to compare it with a key that you trust: -key KEY\n")
	}
	u.Say("  all %d cited records are in the log %s of %d records\n", r.Records, table.Clean(r.Head.Origin), r.Head.Size)
	warn := func(format string, args ...any) { u.Say("  "+u.Style.Warn(format)+"\n", args...) }
	if r.Edition > 0 {
		warn("not computed again: the tables, because another version of instar made the report (edition %d)", r.Edition)
	} else {
		u.Say("  %s the records, and the totals match the lines\n", english.CountOf(r.Rows, "line matches", "lines match"))
	}
	if r.Unfounded > 0 {
		warn("not checked: %s, because the file has only the hashes of the records", english.Count(r.Unfounded, "line"))
	}
	if len(r.Sampled) > 0 && !r.Complete {
		warn("not checked: the totals of tables that show only samples: %s", strings.Join(r.Sampled, ", "))
	}
	if r.Complete {
		u.Say("  the report is complete: the whole log gives the same one\n")
	}
	if r.Kept > 0 {
		u.Say("  the log is a continuation of %s from -against\n", english.Count(r.Kept, "checkpoint"))
	}
	if r.Lost > 0 {
		warn("not compared: %s from a part of the log that a restore has discarded", english.Count(r.Lost, "checkpoint"))
	}
	if len(r.Unproven) > 0 {
		warn("not compared: %s, because the report has no proof for them; `instar report create -against` adds the proofs",
			english.Count(len(r.Unproven), "checkpoint"))
	}
}
