package deploy

import (
	"bytes"
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/rewrite"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) fmtCommand() *cli.Command {
	return &cli.Command{
		Name: "fmt", Usage: "indent and align declarations", ArgsUsage: "[FILE|DIR…]",
		Description: "Rewrites the files, by default *.hcl in the current directory, and lists those that it has " +
			"changed. After a syntax error it changes none. Comments and line ends stay; UTF-16 becomes UTF-8. " +
			"With -, it formats standard input. Needs no daemon.\n\nExample:\n  instar fmt -check deploy",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "check", Usage: "change nothing, and fail if a file is not formatted"}},
		Action: u.format,
	}
}

func (u commands) format(c *cli.Context) error {
	paths := append([]string{cmp.Or(c.Args().First(), ".")}, c.Args().Tail()...)
	isFilter := slices.Contains(paths, spec.Stdin)
	if isFilter && len(paths) > 1 {
		return ui.Usage("expected either - or files")
	}
	sources, diags := spec.Load(paths)
	if diags.HasErrors() {
		return cmp.Or[error](u.Diagnose(c, sources, diags), ui.ErrReported)
	}
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(sources.Files())) {
		text := sources.Files()[name].Bytes
		formatted := hclwrite.Format(text)
		switch {
		case isFilter && !c.Bool("check"):
			return u.Show(c, map[string]string{"text": string(formatted)}, func() error {
				_, err := u.Out.Write(formatted)
				return err
			})
		case bytes.Equal(text, formatted):
			continue
		case !c.Bool("check"):
			if err := rewriteText(name, formatted); err != nil {
				return err
			}
		}
		changed = append(changed, name)
		u.Say("%s\n", name)
	}
	err := u.Show(c, changed, func() error { return nil })
	if err == nil && c.Bool("check") && changed != nil {
		return ui.Failed("%s not formatted", english.CountOf(len(changed), "file is", "files are")).
			WithHint("repeat the command without -check")
	}
	return err
}

// rewriteText replaces a file atomically. It keeps links to it, its mode, its line ends and its UTF-8 byte order mark.
func rewriteText(path string, text []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return ui.Failed("%s is not a regular file", path)
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if bytes.Contains(old, []byte("\r\n")) || bytes.Contains(old, []byte("\r\x00\n")) {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
	}
	if mark := []byte("\uFEFF"); bytes.HasPrefix(old, mark) {
		text = append(mark, text...)
	}
	return rewrite.File(path, text, info.Mode().Perm())
}
