package ui

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/spec"
)

// Diagnose prints diagnostics with file, line and caret, or as JSON.
func (u *UI) Diagnose(c *cli.Context, sources *spec.Sources, diags hcl.Diagnostics) error {
	var text strings.Builder
	color, width := u.Style.Color, TerminalWidth()
	if ForPrograms(c) {
		color, width = false, 0
	}
	if err := spec.Format(&text, diags, sources.Files(), color, width); err != nil {
		return err
	}
	switch {
	case !ForPrograms(c):
	case !diags.HasErrors():
		u.Result.warnings = append(u.Result.warnings, spec.Diagnostics(diags)...)
	case IsMarkdown(c):
		u.PrintMarkdown(spec.ErrorMarkdown(text.String()))
	default:
		u.Result.warnings = nil
		return u.Emit(map[string]any{"diagnostics": spec.Diagnostics(diags)})
	}
	u.SayErr("%s", u.Style.Own(text.String())) // Format has replaced the control characters of the files
	return nil
}

// IsMarkdown reports whether the command is instar plan -o markdown.
func IsMarkdown(c *cli.Context) bool {
	return GlobalFlag(c, "o") == "markdown" && c.Command.Name == "plan"
}
