package security

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) advisoriesCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "advisories", Usage: "data about vulnerabilities: import, list, remove", Subcommands: []*cli.Command{
			{
				Name: "import", Usage: "import advisories; they replace the set with the same name", ArgsUsage: "FILE|FOLDER|URL",
				Description: "Reads OSV, databases and reports of Grype and Trivy, CISA's list of exploited " +
					"vulnerabilities, OpenVEX and CycloneDX VEX.\n" +
					"Files and folders are read on this machine, without a network. URLs are read by the cluster.\n\n" +
					"Examples:\n  instar advisories import debian.zip\n" +
					"  instar advisories import https://advisories.example.com/all.zip -name all -every 6h",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "name", Usage: "the `NAME` of the set (default: the name of the file)"},
					&cli.DurationFlag{Name: "every", Usage: "import the URL again at this interval"}, reason,
				}, Action: connect.OneArgument("file, folder or URL", u.advisoriesImport),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the sets of advisories, with their age",
				Description: "Example:\n  instar advisories list", Action: connect.NoArgument(u.advisoriesList),
			},
			{
				Name: "remove", Usage: "delete a set of advisories", ArgsUsage: "NAME",
				Description: "Example:\n  instar advisories remove debian",
				Flags:       []cli.Flag{reason}, Action: connect.OneArgument("set of advisories", u.advisoriesRemove),
			},
		},
	}
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// setName makes a name of what is imported: "https://x.example/OSV-all.json.gz" is osv-all.
func setName(from string) string {
	from, _, _ = strings.Cut(from, "?")
	base := strings.ToLower(filepath.Base(from))
	for _, ending := range []string{
		".gz", ".zst", ".xz", ".bz2", ".tar", ".tgz", ".zip", ".json", ".jsonl", ".yaml", ".yml", ".db",
	} {
		base = strings.TrimSuffix(base, ending)
	}
	return strings.Trim(notInNames.ReplaceAllString(base, "-"), "-")
}

func (u commands) advisoriesImport(c *cli.Context, api *client.Client, from string) error {
	every, isURL := c.Duration("every"), strings.HasPrefix(from, "https://") || strings.HasPrefix(from, "http://")
	if every != 0 && !isURL {
		return ui.Usage("-every works only with a URL, and %s is a local path", from).
			WithHint("import it again when it has changed")
	}
	name := c.String("name")
	if name == "" {
		path := from
		if abs, err := filepath.Abs(from); !isURL && err == nil {
			path = abs
		}
		name = setName(path)
		if core.CheckName("set of advisories", name) != nil {
			return ui.Usage("cannot derive a name for the advisories from %s", from).WithHint("give one: -name NAME")
		}
	}
	source, err := u.sendAdvisories(c, api, name, from, isURL)
	if err != nil {
		return err
	}
	return u.Show(c, source, func() error {
		u.SayDone("imported %d advisories as %s%s\n", source.Records, source.Name, newest(source.Built))
		if source.Unreadable > 0 {
			u.Say("%s %d advisories could not be read; their packages count as unknown\n", u.Style.Warn("!"), source.Unreadable)
		}
		if every > 0 {
			u.Say("The URL is imported again every %s.\n", source.Interval)
		}
		return nil
	})
}

// sendAdvisories sends a local file or folder to the cluster, or the URL that the cluster imports.
func (u commands) sendAdvisories(
	c *cli.Context, api *client.Client, name, from string, isURL bool,
) (core.AdvisorySource, error) {
	if isURL {
		return api.FollowAdvisories(c.Context, connect.Write(c), name, from, core.Duration(c.Duration("every")))
	}
	content, err := u.openAdvisories(from)
	if err != nil {
		return core.AdvisorySource{}, err
	}
	defer func() { _ = content.Close() }() // only read
	return api.ImportAdvisories(c.Context, connect.Write(c), name, content)
}

func newest(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return ", the newest from " + at.Format(time.DateOnly)
}

// openAdvisories opens a file, or packs a folder as an archive while it is read.
func (u commands) openAdvisories(path string) (io.ReadCloser, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return os.Open(path)
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	go func() {
		archive := tar.NewWriter(w)
		err := u.addFiles(archive, root.FS())
		w.CloseWithError(errors.Join(err, archive.Close(), root.Close()))
	}()
	return r, nil
}

// addFiles adds the files of a folder, without hidden folders such as .git. It follows links to files in the folder.
func (u commands) addFiles(archive *tar.Writer, folder fs.FS) error {
	return fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		switch hidden := name != "." && strings.HasPrefix(filepath.Base(name), "."); {
		case err != nil:
			return err
		case hidden && entry.IsDir():
			return fs.SkipDir
		case hidden || entry.IsDir():
			return nil
		}
		if info, err := fs.Stat(folder, name); err != nil || !info.Mode().IsRegular() {
			u.SayErr("%s\n",
				u.Style.Warn("not imported: "+table.Clean(name)+" is neither a file nor a relative link to a file in the folder"))
			return nil // the other files are imported
		}
		file, err := folder.Open(name)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // only read
		info, err := file.Stat()
		if err != nil {
			return err
		}
		// Times and owners stay out: the same folder is the same document.
		if err := archive.WriteHeader(&tar.Header{
			Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: info.Size(),
		}); err != nil {
			return err
		}
		_, err = io.CopyN(archive, file, info.Size())
		return err
	})
}

func (u commands) advisoriesList(c *cli.Context, api *client.Client) error {
	view, err := api.Advisories(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, view, func() error {
		t := table.New("NAME", "CONTAINS", "RECORDS", "NEWEST", "IMPORTED", "FROM")
		for i := range view.Items {
			s := &view.Items[i]
			records, from := strconv.Itoa(s.Records), "a file, by "+s.By
			if s.Unreadable > 0 {
				records += u.Style.Warn(" (" + strconv.Itoa(s.Unreadable) + " unreadable)")
			}
			if s.Location != "" {
				from = table.Clean(s.Location)
				if s.Interval > 0 {
					from += " every " + s.Interval.String()
				}
				if s.Failure != "" {
					from += u.Style.Bad(" fails: " + table.Clean(s.Failure))
				}
			}
			built := "unknown"
			if !s.Built.IsZero() {
				built = table.Ago(s.Built)
			}
			t.Row(s.Name, s.Contains, records, built, table.Ago(s.Imported), from)
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		if view.Missing > 0 {
			u.Say("\n%s the contents of %d of %d artifacts are unknown: instar sbom list\n",
				u.Style.Warn("!"), view.Missing, view.Bills)
		}
		if view.Matching.Failure != "" {
			u.Say("\n%s artifacts have not been compared with the latest advisories: %s\n",
				u.Style.Bad("✘"), table.Clean(view.Matching.Failure))
		}
		return nil
	})
}

func (u commands) advisoriesRemove(c *cli.Context, api *client.Client, name string) error {
	receipt, err := api.RemoveAdvisories(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "the advisories %s are deleted", name)
}
