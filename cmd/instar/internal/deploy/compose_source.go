package deploy

import (
	"cmp"
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/platform/compose/localdisk"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/textfile"
)

// composeFlags are the flags of the commands that read compose files.
func composeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "the `NAME` of the Compose project (default: as in Compose)"},
		&cli.StringSliceFlag{Name: "profile", Usage: "also use the services of Compose's `PROFILE` (may be repeated)"},
		&cli.StringSliceFlag{Name: "env-file", Usage: "read `FILE` instead of Compose's .env (may be repeated)"},
		&cli.StringFlag{Name: "project-directory", Usage: "the `DIR` of the Compose project on the node (default: this one)"},
		&cli.BoolFlag{Name: "all-notes", Usage: "print every note about the compose files"},
	}
}

func composeOptions(c *cli.Context) (o compose.Options, err error) {
	o = compose.Options{
		Disk: localdisk.Disk{}, Files: c.Args().Slice(), Name: c.String("name"), Profiles: c.StringSlice("profile"),
		EnvFiles: c.StringSlice("env-file"), NodeDir: c.String("project-directory"), Proxies: readProxies(),
	}
	if o.NodeDir != "" && !path.IsAbs(o.NodeDir) {
		return o, ui.Usage("-project-directory must be an absolute path of the node, not %q", o.NodeDir)
	}

	o.Variables, err = declaration.Variables(c)
	return o, err
}

// composeProject is a project whose compose files are the source of a command.
type composeProject struct {
	*ui.UI
	compose.Project

	dropped []string // its services in the cluster that the files do not have
}

// findCompose returns the project that a command line names; nil if that names declarations.
func (u commands) findCompose(c *cli.Context) (*composeProject, error) {
	o, err := composeOptions(c)
	if err != nil {
		return nil, err
	}

	dir := filepath.Dir(c.Args().First())
	isOther := func(file string) bool { return filepath.Ext(file) != ".yaml" && filepath.Ext(file) != ".yml" }
	switch first := c.Args().First(); {
	case slices.ContainsFunc(o.Files, func(file string) bool { return filepath.Base(file) == compose.OverlayFile }):
		return nil, ui.Usage("%s is read with its compose file", compose.OverlayFile).WithHint("name only that file")
	case c.NArg() == 0 && !exists(declaration.DefaultFile), c.NArg() == 1 && isFolderWithoutHCL(first):
		dir = cmp.Or(first, ".")
		err = o.FindIn(dir, "")
	case c.NArg() == 1 && compose.HasDefaultName(first) && exists(first):
		err = o.FindIn(dir, first)
	case slices.ContainsFunc(o.Files, isOther):
		o.Files = nil
	}
	if err != nil {
		return nil, ui.Failed("%v", err)
	}
	if len(o.Files) == 0 {
		return nil, checkNoComposeFlags(c)
	}

	o.IsSource, o.Out = true, filepath.Dir(o.Files[0])
	p := &composeProject{UI: u.UI, Project: compose.Project{Options: o}}
	for _, beside := range []string{dir, o.Out} {
		if file := filepath.Join(beside, compose.OverlayFile); exists(file) {
			p.Overlay = file
		}
	}
	return p, nil
}

// exists is also true for a file that cannot be read, so that reading it gives the error.
func exists(file string) bool {
	_, err := os.Lstat(file)
	return !os.IsNotExist(err)
}

func isFolderWithoutHCL(dir string) bool {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return false
	}

	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		isIgnored := e.IsDir() || e.Name() == compose.OverlayFile || strings.HasPrefix(e.Name(), ".")
		return filepath.Ext(e.Name()) == ".hcl" && !isIgnored
	})
}

func checkNoComposeFlags(c *cli.Context) error {
	for _, flag := range append(composeFlags(), pruneFlag()) {
		if name := flag.Names()[0]; c.IsSet(name) {
			return ui.Usage("-%s is only for compose files", name).WithHint("%s compose.yaml", c.Command.HelpName)
		}
	}
	return nil
}

// evaluate converts the files, and returns their set. Only the last pass prints notes.
func (p *composeProject) evaluate(c *cli.Context, schemas spec.Schemas, which compose.Pass) (set core.Set, err error) {
	variables, err := p.Convert(c.Context)
	if err != nil {
		return set, ui.Failed("%v", err)
	}

	read, err := declaration.EvaluateWith(c, schemas, variables, func() (*spec.Sources, hcl.Diagnostics) {
		return p.Load(which)
	})
	if which == compose.Draft {
		p.NoteDraft(&read.Set)
	}
	if err != nil || which != compose.Last && !read.Diagnostics.HasErrors() {
		return read.Set, err
	}

	p.Conversion.ForgetSettled(&read.Set)
	p.sayNotes(c)
	for i := range read.Set.Secrets {
		d := &read.Set.Secrets[i]
		at := slices.IndexFunc(p.Conversion.Secrets, func(s *compose.Secret) bool { return s.Name == d.Name })
		if at >= 0 && d.From == nil {
			// Only readSecrets takes it from here, so validate cannot print it.
			d.From = valueSource(p.Conversion.Secrets[at].Value)
		}
	}
	return read.Set, read.Report(p.UI, c)
}

// valueSource returns the source of a secret whose value is in the files; nil: it keeps that of the cluster.
func valueSource(value string) *core.SecretSource {
	if value == "" {
		return nil
	}
	return &core.SecretSource{Kind: core.SecretFromVariable, Value: []byte(value)}
}

// tell prints a line for people. It stays out of a document for programs.
func (p *composeProject) tell(c *cli.Context, line string) {
	if ui.ForPrograms(c) {
		p.SayErr("%s\n", table.Clean(line))
	} else {
		p.Say("%s\n", table.Clean(line))
	}
}

func (p *composeProject) sayNotes(c *cli.Context) {
	files := slices.Concat(p.Options.Files, p.Conversion.EnvFiles, []string{p.Overlay})
	p.tell(c, "project "+p.Conversion.Project+", from "+strings.TrimSuffix(strings.Join(files, ", "), ", "))
	for _, line := range p.Conversion.NoteLines(c.Bool("all-notes")) {
		p.tell(c, line)
	}
}

// readProxies returns the proxies of this user. Like Docker, it goes on without a file that it cannot read.
func readProxies() compose.Proxies {
	home, _ := os.UserHomeDir()
	dir := cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(home, ".docker"))
	text, _ := textfile.Read(filepath.Join(dir, "config.json"))
	var config struct{ Proxies map[string]compose.Proxies }
	_ = json.Unmarshal(text, &config)

	if own, exists := config.Proxies[cmp.Or(os.Getenv("DOCKER_HOST"), "unix:///var/run/docker.sock")]; exists {
		return own
	}
	return config.Proxies["default"]
}
