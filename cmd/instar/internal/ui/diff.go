package ui

import (
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// blockRE matches the path of a block of a declaration, at the beginning of the path of one of its attributes.
var blockRE = regexp.MustCompile(`^(rollout\.step\[\d+\]|rollout\.(analysis|approval)|(health|smoke)\[\d+\]|` +
	`(route|task|volume|port|smoke|scale\.(target|step|schedule))\.[\w-]+)\.`)

// diffLine is a line of a list of differences.
type diffLine struct {
	core.Diff
	value string
}

// PrintDiff prints one line for each attribute that changes, and for each block that comes or goes.
func (u *UI) PrintDiff(diff []core.Diff) {
	lines, width := diffLines(diff), 0
	for _, l := range lines {
		width = max(width, table.Width(l.Path))
	}

	for _, l := range lines {
		mark := u.Style.Warn("~")
		switch {
		case l.Old == "":
			mark = u.Style.Good("+")
		case l.New == "":
			mark = u.Style.Bad("-")
		}
		u.Tell("  %s %s  %s\n", mark, table.Pad(table.Clean(l.Path), width), l.value)
		u.printTextDiff(l.Text)
	}
}

func diffLines(diff []core.Diff) (lines []diffLine) {
	for len(diff) > 0 {
		block, n := leadingBlock(diff)
		line := diffLine{Diff: diff[0], value: DescribeChange(diff[0])}
		switch {
		case n > 1:
			line.Path, line.value = strings.TrimSuffix(block, "."), describeBlock(block, diff[:n])
		case isNewSource(diff):
			n, line.Path = 2, "artifact"
			line.value += " (" + table.Abbreviate(diff[1].New) + ")"
		}
		lines, diff = append(lines, line), diff[max(n, 1):]
	}
	return lines
}

// leadingBlock returns how many of the first differences add, or remove, attributes of one block.
func leadingBlock(diff []core.Diff) (block string, n int) {
	first := diff[0]
	block = blockRE.FindString(first.Path)
	if isChanged := first.Old != "" && first.New != ""; block == "" || isChanged {
		return "", 0
	}

	isOther := func(d core.Diff) bool {
		isAlike := (d.Old == "") == (first.Old == "") && (d.New == "") == (first.New == "")
		return !isAlike || !strings.HasPrefix(d.Path, block) || d.Text != ""
	}
	if n := slices.IndexFunc(diff, isOther); n >= 0 {
		return block, n
	}
	return block, len(diff)
}

func describeBlock(block string, diff []core.Diff) string {
	attributes := make([]string, len(diff))
	for i, d := range diff {
		attributes[i] = table.Clean(strings.TrimPrefix(d.Path, block)) + " = " + DescribeChange(d)
	}
	return strings.Join(attributes, ", ")
}

// isNewSource reports whether the first differences are another source of the artifact, and its digest.
func isNewSource(diff []core.Diff) bool {
	hasBoth := len(diff) > 1 && diff[0].Path == "artifact.source" && diff[1].Path == "artifact.digest"
	return hasBoth && diff[0].Old != "" && diff[1].New != ""
}

// DescribeChange shows the values of a difference: "3 → 5", or the one that it has.
func DescribeChange(d core.Diff) string {
	d = spec.Readable(d)
	switch {
	case d.Old == "":
		return table.Abbreviate(d.New)
	case d.New == "":
		return table.Abbreviate(d.Old)
	}
	return changed(d.Old, d.New)
}

func (u *UI) printTextDiff(text string) {
	for line := range strings.Lines(text) {
		paint := u.Style.Faint
		switch line[0] {
		case '+':
			paint = u.Style.Good
		case '-':
			paint = u.Style.Bad
		}
		u.Say("      %s\n", paint(table.Clean(strings.TrimSuffix(line, "\n"))))
	}
}

// contextAround is how many common characters are shown on each side of the difference between two long values.
const contextAround = 12

// changed shows an old and a new value. Of long values it shows only the part that differs.
func changed(before, after string) string {
	short := [2]string{table.ShortDigests(before), table.ShortDigests(after)}
	if short[0] == short[1] { // they differ in the digits that were cut
		short = [2]string{table.Clean(before), table.Clean(after)}
	}
	from, to := []rune(short[0]), []rune(short[1])
	if len(from) <= table.LongestValue && len(to) <= table.LongestValue {
		return short[0] + " → " + short[1]
	}
	same := min(len(from), len(to))
	begin := 0
	for begin < same && from[begin] == to[begin] {
		begin++
	}
	end := 0
	for end < same-begin && from[len(from)-1-end] == to[len(to)-1-end] {
		end++
	}
	begin, end = max(0, begin-contextAround), max(0, end-contextAround)
	return excerpt(from, begin, len(from)-end) + " → " + excerpt(to, begin, len(to)-end)
}

// excerpt is a part of a text, with … where something is left out.
func excerpt(text []rune, begin, end int) string {
	end = min(end, begin+table.LongestValue)
	out := string(text[begin:end])
	if begin > 0 {
		out = "…" + out
	}
	if end < len(text) {
		out += "…"
	}
	return out
}
