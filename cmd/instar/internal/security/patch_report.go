package security

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/evidence"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core/api/client"
	compliance "github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) patchReportCommand() *cli.Command {
	return &cli.Command{
		Name: "report", Usage: "create a signed report on the removal of a vulnerability", ArgsUsage: "ID",
		Description: "The report shows which services and instances were affected, since when, and when each was " +
			"replaced. It is an HTML page, or JSON if\n" +
			"the file name ends with .json. instar report verify checks it without the cluster.\n\n" +
			"Example:\n  instar patch report CVE-2021-44228",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "out", Usage: "the `FILE` to write; - is standard output (may be repeated)"},
			&cli.StringFlag{Name: "zone", Usage: "the time zone of the page", Value: "UTC"},
			&cli.BoolFlag{
				Name: "hashes", Usage: "include only hashes of the records, for readers who may not see the declarations",
			},
			&cli.StringSliceFlag{
				Name: "against",
				Usage: "an earlier report, or a file, folder or URL with published checkpoints or records of the log " +
					"(may be repeated)",
			},
		},
		Action: u.patchReport,
	}
}

func (u commands) patchReport(c *cli.Context) error {
	id, err := ui.OneArgument(c, "vulnerability")
	if err != nil {
		return err
	}
	file, err := evidence.MakeReport(u.UI, c, client.ReportRequest{
		Framework: compliance.Patching.ID, Subject: id, Zone: c.String("zone"), Hashes: c.Bool("hashes"),
	}, "patch-"+fileName(id)+".html")
	if err != nil || ui.ForPrograms(c) {
		return err
	}
	var r compliance.Report
	if err := json.Unmarshal(file.Data, &r); err != nil {
		return err
	}
	u.SayErr("%s: %s\n", table.Clean(id), table.Clean(reportText(&r)))
	return nil
}

// reportText says what a report about a vulnerability comes to: how many had it, how many are left, and of what it is
// not known.
func reportText(r *compliance.Report) string {
	var known, unknown []string
	for i := range r.Topics {
		switch t := &r.Topics[i]; {
		case t.ID == "instances" && t.Count > 0:
			known = append(known,
				fmt.Sprintf("%s affected, %d remaining", english.Count(t.Count, "instance"), t.Figures[0].Count))
		case t.ID == "machines" && t.Count > 0:
			known = append(known,
				fmt.Sprintf("%s affected, %d remaining", english.Count(t.Count, "machine"), t.Figures[0].Count))
		case t.ID == "unknown":
			for _, row := range t.Rows {
				unknown = append(unknown, row.Values["what"])
			}
		}
	}
	text := strings.Join(known, "; ")
	switch {
	case len(unknown) > 0:
		return strings.TrimPrefix(text+"; unknown for ", "; ") + strings.Join(english.Shorten(unknown, 3), ", ")
	case text == "":
		return "0 instances affected, 0 remaining"
	}
	return text
}

// fileName replaces characters that some file systems do not allow.
func fileName(id string) string {
	name := []byte(id)
	for i, b := range name {
		if b != '-' && b != '.' && (b < '0' || b > '9') && (b < 'A' || b > 'Z') && (b < 'a' || b > 'z') {
			name[i] = '_'
		}
	}
	return string(name)
}
