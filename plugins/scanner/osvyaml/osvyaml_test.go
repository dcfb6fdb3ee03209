package osvyaml_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/scanner/osvyaml"
)

const record = `# a comment
id: PYSEC-2026-1
details: |
  Two
  lines.
affected:
- package: {name: shop, ecosystem: PyPI}
  ranges:
  - type: ECOSYSTEM
    events:
    - introduced: 0
    - fixed: 1.10
  versions: [1.0, 2020-01-01, "1.9", 0x10, no]
  database_specific: {reviewed: true, score: 7.5}
modified: 2026-01-02 03:04:05.5+00:00
published: 2026-01-01T00:00:00Z
withdrawn:
`

const converted = `{"affected":[{"database_specific":{"reviewed":true,"score":7.5},"package":{"ecosystem":"PyPI",` +
	`"name":"shop"},` +
	`"ranges":[{"events":[{"introduced":"0"},{"fixed":"1.10"}],"type":"ECOSYSTEM"}],"versions":["1.0","2020-01-01",` +
	`"1.9","0x10","no"]}],` +
	`"details":"Two\nlines.\n` +
	`","id":"PYSEC-2026-1","modified":"2026-01-02T03:04:05.5Z","published":"2026-01-01T00:00:00Z","withdrawn":null}`

func TestConvert(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"a record":      {record, converted},
		"from Windows":  {"\uFEFF" + strings.ReplaceAll(record, "\n", "\r\n"), converted},
		"two documents": {"---\n" + record + "---\nid: B\n", converted + ` {"id":"B"}`},
		"a list":        {"- id: A\n- id: B\n", `{"id":"A"} {"id":"B"}`},
		"aliases, merges": {
			"- &a {summary: s, id: A}\n- id: B\n  <<: *a\n", `{"id":"A","summary":"s"} {"id":"B","summary":"s"}`,
		},
	} {
		records, err := osvyaml.Convert(strings.NewReader(c.text))
		if got := fmt.Sprintf("%s", records); err != nil || got != "["+c.want+"]" || !osvyaml.HasRecords([]byte(c.text)) {
			t.Errorf("%s: %s, %v\nwant %s", name, got, err, c.want)
		}
	}
}

func TestBadInput(t *testing.T) {
	for text, want := range map[string]string{
		"id: A\naffected: [":         "it is not valid YAML: line ",
		"id: A\nid: B\n":             `line 2: the key "id" is there twice`,
		"id: A\naffected: &a [*a]\n": "too deeply nested",
	} {
		if _, err := osvyaml.Convert(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestOtherTextHasNoRecords(t *testing.T) {
	for _, text := range []string{
		"", "some text", "{\n\"id\": \"A\"\n}", "name: CI\njobs:\n  test:\n    steps:\n    - id: build\n",
	} {
		if osvyaml.HasRecords([]byte(text)) {
			t.Errorf("%q has records", text)
		}
	}
}
