// Package evidence gets signed reports, and the published parts of the audit log that they are compared with.
package evidence

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	compliance "github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/textfile"
)

// maxReport is the largest file that is read as a report, in bytes. Reports limit their rows and records, and are much
// smaller.
const maxReport = 256 << 20

// MakeReport gets a report, verifies it and writes it where the flags say, or else to a file of the given name.
func MakeReport(u *ui.UI, c *cli.Context, request client.ReportRequest, name string) (*compliance.File, error) {
	kept, err := ReadAgainst(u, c, audit.Trust{})
	if err != nil {
		return nil, err
	}
	if kept != nil {
		request.Earlier = newestSizes(kept)
	}
	api, err := connect.Client(c)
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
	if core.IsFuture(result.To, cmp.Or(request.To, time.Now())) {
		u.SayErr("%s the period ends at %s, because a wrong clock has given that date to some of its records\n",
			u.Style.Warn("!"), result.To.Format(time.RFC3339))
	}

	paths := c.StringSlice("out")
	if len(paths) == 0 && !ui.ForPrograms(c) {
		paths = []string{name}
	}
	for _, path := range paths {
		if path == "-" && ui.ForPrograms(c) {
			continue
		}
		if err := writeReport(u, file, path); err != nil {
			return nil, err
		}
	}
	if ui.ForPrograms(c) && (len(paths) == 0 || slices.Contains(paths, "-")) {
		return file, u.Show(c, file, nil)
	}
	if ui.ForPrograms(c) {
		return file, u.Show(c, result, nil)
	}
	if !slices.Contains(paths, "-") {
		u.SayErr("%s wrote %s with %d proven records; verify it with: instar report verify %s\n",
			u.Style.Good("✔"), strings.Join(paths, ", "), result.Records, paths[0])
	}
	return file, nil
}

// newestSizes returns the log sizes of the latest tree heads, as many as a report can have proofs for. Older ones were
// compared when these were made.
func newestSizes(kept *audit.Published) []uint64 {
	var sizes []uint64
	for _, head := range kept.Heads() {
		sizes = append(sizes, head.Size)
	}
	sizes = slices.Compact(sizes)
	return sizes[max(0, len(sizes)-compliance.MaxEarlier):]
}

func writeReport(u *ui.UI, file *compliance.File, path string) error {
	data := file.HTML()
	if strings.EqualFold(filepath.Ext(path), ".json") {
		var err error
		data, err = file.MarshalJSON()
		if err != nil {
			return err
		}
	}
	if path == "-" {
		_, err := u.Out.Write(data)
		return err
	}
	return durable.WriteFile(path, data, 0o600)
}

// ReadReport reads the file of a report, and does not verify it.
func ReadReport(path string) (*compliance.File, error) {
	data, err := textfile.ReadBytes(path, maxReport)
	if err != nil {
		return nil, err
	}
	return compliance.Open(data)
}
