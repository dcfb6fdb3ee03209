package ui

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/urfave/cli/v2"
	"gopkg.in/yaml.v3"
)

// Show prints v in the format that the flag -o names: the JSON of the API, the same as YAML, or a table, which human prints.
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
		u.Say("%s %s\n", u.Style.Good("✔"), fmt.Sprintf(format, args...))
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

// YAML prints a value as YAML, for people.
func YAML(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	return ToYAML(data)
}
