package evidence

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	compliance "github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// publishedAt reads published tree heads and records of a log from files, folders and URLs. skipped are files without
// any.
func publishedAt(
	ctx context.Context, places []string, trust audit.Trust,
) (all *audit.Published, skipped []string, err error) {
	all = audit.NewPublished()
	found := 0
	for _, place := range places {
		if strings.HasPrefix(place, "https://") || strings.HasPrefix(place, "http://") {
			if err := fetchPublished(ctx, all, place, trust); err != nil {
				return nil, nil, err
			}
			found++
			continue
		}
		info, err := os.Stat(place)
		if err != nil {
			return nil, nil, err
		}
		if !info.IsDir() {
			if err := readPublished(all, place, trust); err != nil {
				return nil, nil, err
			}
			found++
			continue
		}
		n, others, err := folderPublished(all, place, trust)
		if err != nil {
			return nil, nil, err
		}
		found, skipped = found+n, append(skipped, others...)
	}
	if found == 0 {
		return nil, nil, core.Errorf(core.CodeNotFound, "%s contains neither checkpoints nor records of the audit log",
			strings.Join(places, ", ")).
			WithHint("to publish checkpoints: instar audit stream set NAME -checkpoints -to FOLDER")
	}
	return all, skipped, nil
}

func readPublished(all *audit.Published, path string, trust audit.Trust) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	return all.Add(path, file, trust)
}

// folderPublished reads a folder with its subfolders, as a copy of a bucket has them.
func folderPublished(all *audit.Published, folder string, trust audit.Trust) (found int, skipped []string, err error) {
	err = filepath.WalkDir(folder, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || strings.HasPrefix(entry.Name(), ".") {
			return err
		}
		err = readPublished(all, path, trust)
		if core.CodeOf(err) == core.CodeUnsupported {
			skipped = append(skipped, err.Error())
			return nil
		}
		found++
		return err
	})
	return found, skipped, err
}

func fetchPublished(ctx context.Context, all *audit.Published, address string, trust audit.Trust) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	answer, err := (&http.Client{Transport: silence.Transport{}}).Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }() // read to its end, or the error says why not
	if answer.StatusCode != http.StatusOK {
		_, _ = io.CopyN(io.Discard, answer.Body, 64<<10)
		return core.Errorf(core.CodeUnavailable, "%s answers %s", address, answer.Status)
	}
	return all.Add(address, answer.Body, trust)
}

// ReadAgainst reads the flag -against: reports, tree heads, records of streams, and exports. It returns nil if the flag
// is not set.
func ReadAgainst(u *ui.UI, c *cli.Context, trust audit.Trust) (*audit.Published, error) {
	var places []string
	var heads []string
	for _, place := range c.StringSlice("against") {
		file := reportAt(place)
		if file == nil {
			places = append(places, place)
			continue
		}
		head, err := file.Checkpoint()
		if err != nil {
			return nil, err
		}
		heads = append(heads, head)
	}
	if len(places)+len(heads) == 0 {
		return nil, nil
	}
	all := audit.NewPublished()
	if len(places) > 0 {
		var skipped []string
		var err error
		all, skipped, err = publishedAt(c.Context, places, trust)
		if err != nil {
			return nil, err
		}
		for _, file := range skipped {
			u.SayErr("%s\n", u.Style.Warn("not compared: "+table.Clean(file)))
		}
	}
	for _, head := range heads {
		if err := all.AddCheckpoint("a report", head, trust); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// reportAt returns the report in a file; nil: it is something else. It does not read pipes, which can be read only
// once, or files that are larger than any report, such as the export of years.
func reportAt(path string) *compliance.File {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxReport {
		return nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	file, _ := compliance.Open(data) // nil after an error
	return file
}
