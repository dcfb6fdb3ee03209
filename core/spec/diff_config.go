package spec

import (
	"fmt"
	"slices"
	"strings"

	textdiff "github.com/rogpeppe/go-internal/diff"

	"github.com/instarhq/instar/core"
)

// The limits of a Diff's text.
const (
	maxDiffLines = 200
	maxDiffLine  = 500
)

// AddConfigTexts sets the Text of each difference that gives a mount another text. find returns a config by its id.
func AddConfigTexts(diffs []core.Diff, find func(id string) (core.Config, bool)) {
	read := func(value string) ([]byte, bool) {
		id, _, _ := strings.Cut(value, ",") // see flattener.mounts
		config, ok := find(id)
		return config.Data, ok && isText(config.Data)
	}
	for i := range diffs {
		d := &diffs[i]
		if !strings.HasPrefix(d.Path, "mount.") {
			continue
		}
		older, hasOlder := read(d.Old)
		newer, hasNewer := read(d.New)
		if hasOlder && hasNewer && !slices.Equal(older, newer) {
			d.Text = diffText(older, newer)
		}
	}
}

// diffText uses the diff of the Go project, whose time is not quadratic for any input.
func diffText(older, newer []byte) string {
	const headerLines = 3
	lines := strings.Split(strings.TrimSuffix(string(textdiff.Diff("", older, "", newer)), "\n"), "\n")[headerLines:]
	if more := len(lines) - maxDiffLines; more > 1 {
		lines = append(lines[:maxDiffLines], fmt.Sprintf("… and %d more lines", more))
	}
	visible := strings.NewReplacer("\r", "^M", "\t", "    ")
	lines = mapTexts(lines, func(line string) string { return Line(visible.Replace(line), maxDiffLine) })
	return strings.Join(lines, "\n")
}
