package ui

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v3"

	"github.com/instarhq/instar/core/spec"
)

// Show prints v in the format that the flag -o names: the JSON of the API, the same as YAML, or a table, which human
// prints.
func (u *UI) Show(c *cli.Context, v any, human func() error) error {
	if ForPrograms(c) {
		return u.Emit(v)
	}
	return human()
}

// ShowJSON prints a document that has no table.
func (u *UI) ShowJSON(c *cli.Context, v any) error {
	return u.Show(c, v, func() error { return u.printDocument(v) })
}

// Done prints the result of a change: v for programs, one line for people.
func (u *UI) Done(c *cli.Context, v any, format string, args ...any) error {
	return u.Show(c, v, func() error {
		u.SayDone("%s\n", fmt.Sprintf(format, args...))
		return nil
	})
}

// ForPrograms reports whether the output is for programs: JSON or YAML.
func ForPrograms(c *cli.Context) bool { return GlobalFlag(c, "o") != "table" }

// ToYAML keeps the order of the members, since JSON is YAML.
func ToYAML(data []byte) ([]byte, error) {
	var node yaml.Node
	if err := yaml.Unmarshal(escapeControls(data), &node); err != nil {
		return nil, fmt.Errorf("turn the answer into YAML: %w", err)
	}
	plain(&node)
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(&node); err != nil {
		return nil, fmt.Errorf("turn the answer into YAML: %w", err)
	}
	return out.Bytes(), nil
}

// plain drops JSON's flow style and quotes, where YAML can do without.
func plain(n *yaml.Node) {
	n.Style = 0
	for _, child := range n.Content {
		plain(child)
	}
}

// PrintYAML prints a value as YAML, for people.
func (u *UI) PrintYAML(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	data, err = ToYAML(data)
	u.Say("%s", data)
	return err
}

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
