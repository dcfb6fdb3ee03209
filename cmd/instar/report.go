package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	compliance "github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/textfile"
)

// maxReport is the largest file that is read as a report, in bytes. Reports limit their rows and records, and are much smaller.
const maxReport = 256 << 20

func (u *ui) reportCommand() *cli.Command {
	key := &cli.StringSliceFlag{Name: "key", Usage: "the public `KEY` of a node that must have signed, or a file with it (may be repeated)"}
	against := &cli.StringSliceFlag{Name: "against", Usage: "an earlier report, or a file, folder or URL with published checkpoints or records of the log (may be repeated)"}
	return &cli.Command{Name: "report", Usage: "compliance reports for auditors: create, verify", Subcommands: []*cli.Command{
		{
			Name: "create", Usage: "create a signed report for the controls of a framework",
			Description: "The report is an HTML page without scripts, or JSON if the file name ends with .json. It contains the audit records that prove\n" +
				"each line, with all declarations; -hashes replaces them by hashes. The last day is included: -to 2026-03-31 ends at midnight\n" +
				"after that day.\n\n" +
				"Examples:\n  instar report create -framework soc2 -from 2026-01-01 -to 2026-03-31 -out q1.html\n" +
				"  instar report create -framework iso27001 -from 2026-01-01 -zone Europe/Berlin -o json",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "framework", Usage: "soc2 or iso27001", Required: true},
				&cli.StringFlag{Name: "from", Usage: "the begin: a day, a time, or a duration before now", Required: true},
				&cli.StringFlag{Name: "to", Usage: "the end, likewise (default: now)"},
				&cli.StringFlag{Name: "zone", Usage: "the time `ZONE` of days and of the page", Value: "UTC"},
				&cli.StringSliceFlag{Name: "out", Usage: "the `FILE` to write; - is standard output (may be repeated)"},
				&cli.BoolFlag{Name: "hashes", Usage: "include only hashes of the records, for readers who may not see the declarations"},
				against,
			},
			Action: u.reportCreate,
		},
		{
			Name: "verify", Usage: "verify a report without the cluster", ArgsUsage: "FILE",
			Description: "Checks the signature, that the cited records are in the log, and that every line follows from them. -against also detects a log that\n" +
				"was rewritten since an earlier report or checkpoint. -log computes the whole report again from a file of instar audit export.\n\n" +
				"Examples:\n  instar report verify q1.html -key node.pub\n  instar report verify q2.html -against q1.html",
			Flags: []cli.Flag{key, against, &cli.StringFlag{Name: "log", Usage: "the `FILE` of an export of the log"}}, Action: u.reportVerify,
		},
	}}
}

// periodEnd reads a time in a zone. For a day, it returns the start, or with last the end of the day.
func periodEnd(text string, zone *time.Location, last bool) (time.Time, error) {
	if day, err := time.ParseInLocation(time.DateOnly, text, zone); err == nil {
		if last {
			day = day.AddDate(0, 0, 1)
		}
		return day, nil
	}
	return when(text, zone)
}

func reportRequest(c *cli.Context) (client.ReportRequest, error) {
	r := client.ReportRequest{Framework: c.String("framework"), Zone: c.String("zone"), Hashes: c.Bool("hashes")}
	if _, known := compliance.FrameworkOf(r.Framework); !known {
		return r, usage("unknown framework %q", r.Framework).withHint("-framework soc2 or -framework iso27001")
	}
	zone, err := time.LoadLocation(r.Zone)
	if err != nil || r.Zone == "Local" {
		return r, usage("unknown time zone %q", r.Zone).withHint("UTC, or a name such as Europe/Berlin")
	}
	if r.From, err = periodEnd(c.String("from"), zone, false); err != nil {
		return r, err
	}
	if r.To, err = periodEnd(c.String("to"), zone, true); err != nil {
		return r, err
	}
	if !r.To.IsZero() && !r.From.Before(r.To) {
		return r, usage("the period ends before it begins: -from %s -to %s", c.String("from"), c.String("to"))
	}
	return r, nil
}

func (u *ui) reportCreate(c *cli.Context) error {
	if err := none(c); err != nil {
		return err
	}
	request, err := reportRequest(c)
	if err != nil {
		return err
	}
	_, err = u.makeReport(c, request, request.Framework+"-"+request.From.Format(time.DateOnly)+".html")
	return err
}

// makeReport gets a report, verifies it and writes it where the flags say, or else to a file of the given name.
func (u *ui) makeReport(c *cli.Context, request client.ReportRequest, name string) (*compliance.File, error) {
	kept, err := u.kept(c, audit.Trust{})
	if err != nil {
		return nil, err
	}
	if kept != nil {
		request.Earlier = newestSizes(kept)
	}
	api, err := connect(c)
	if err != nil {
		return nil, err
	}
	page, err := api.Report(c.Context, request)
	if err != nil {
		return nil, err
	}
	file, err := compliance.Open(page)
	if err != nil {
		return nil, err
	}
	result, err := compliance.Verify(file, audit.Trust{Published: kept})
	if err != nil {
		return nil, err
	}
	paths := c.StringSlice("out")
	if len(paths) == 0 && !machine(c) {
		paths = []string{name}
	}
	for _, path := range paths {
		if path == "-" && machine(c) {
			continue
		}
		if err := u.writeReport(file, path); err != nil {
			return nil, err
		}
	}
	if machine(c) && (len(paths) == 0 || slices.Contains(paths, "-")) {
		return file, u.show(c, file, nil)
	}
	if machine(c) {
		return file, u.show(c, result, nil)
	}
	if !slices.Contains(paths, "-") {
		say(u.err, "%s wrote %s with %d proven records; verify it with: instar report verify %s\n", u.style.Good("✔"), strings.Join(paths, ", "), result.Records, paths[0])
	}
	return file, nil
}

// newestSizes returns the log sizes of the latest checkpoints, as many as a report can have proofs for. Older ones were compared when
// these were made.
func newestSizes(kept *audit.Published) []uint64 {
	var sizes []uint64
	for _, head := range kept.Heads() {
		sizes = append(sizes, head.Size)
	}
	sizes = slices.Compact(sizes)
	return sizes[max(0, len(sizes)-compliance.MaxEarlier):]
}

func (u *ui) writeReport(file *compliance.File, path string) error {
	data := file.HTML()
	if strings.EqualFold(filepath.Ext(path), ".json") {
		var err error
		if data, err = file.MarshalJSON(); err != nil {
			return err
		}
	}
	if path == "-" {
		_, err := u.out.Write(data)
		return err
	}
	return durable.WriteFile(path, data, 0o600)
}

func (u *ui) reportVerify(c *cli.Context) error {
	path, err := one(c, "report")
	if err != nil {
		return err
	}
	known, err := trust(c)
	if err != nil {
		return err
	}
	if known.Published, err = u.kept(c, known); err != nil {
		return err
	}
	data, err := textfile.ReadBytes(path, maxReport)
	if err != nil {
		return err
	}
	file, err := compliance.Open(data)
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
		if core.CodeOf(err) == core.CodeCorrupt && !machine(c) {
			say(u.out, "%s %s\n", u.style.Bad("NOT VERIFIED"), table.Clean(path))
		}
		return err
	}
	return u.show(c, result, func() error { u.printVerified(path, &result); return nil })
}

func (u *ui) printVerified(path string, r *compliance.Result) {
	say(u.out, "%s %s\n  signed by %s", u.style.Good("VERIFIED"), table.Clean(path), table.Clean(r.SignedBy))
	if r.Trusted {
		say(u.out, ", with a key that you trust\n")
	} else {
		say(u.out, ", with a key from the log itself; to compare it with a key that you trust: -key KEY\n")
	}
	say(u.out, "  all %d cited records are in the log %s of %d records\n", r.Records, table.Clean(r.Head.Origin), r.Head.Size)
	warn := func(format string, args ...any) { say(u.out, "  "+u.style.Warn(format)+"\n", args...) }
	if r.Edition > 0 {
		warn("not computed again: the tables, because another version of instar made the report (edition %d)", r.Edition)
	} else {
		say(u.out, "  %s the records, and the totals match the lines\n", counted(r.Rows, "line matches", "lines match"))
	}
	if r.Unfounded > 0 {
		warn("not checked: %s, because the file has only the hashes of the records", counted(r.Unfounded, "line", "lines"))
	}
	if len(r.Sampled) > 0 && !r.Complete {
		warn("not checked: the totals of tables that show only samples: %s", strings.Join(r.Sampled, ", "))
	}
	if r.Complete {
		say(u.out, "  the report is complete: the whole log gives the same one\n")
	}
	if r.Kept > 0 {
		say(u.out, "  the log is a continuation of %s from -against\n", counted(r.Kept, "checkpoint", "checkpoints"))
	}
	if r.Lost > 0 {
		warn("not compared: %s from a part of the log that a restore has discarded", counted(r.Lost, "checkpoint", "checkpoints"))
	}
	if len(r.Unproven) > 0 {
		warn("not compared: %s, because the report has no proof for them; instar report create -against adds the proofs", counted(len(r.Unproven), "checkpoint", "checkpoints"))
	}
}
