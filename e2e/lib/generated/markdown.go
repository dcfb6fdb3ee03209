package generated

import (
	"regexp"
	"strings"
)

var (
	markup     = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "$", `\$`, "~", `\~`)
	notInLinks = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// Text returns plain text as one line of Markdown. Parts in backquotes become code.
func Text(plain string) string {
	parts := strings.Split(strings.Join(strings.Fields(plain), " "), "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = markup.Replace(parts[i])
	}
	return strings.Join(parts, "`")
}

// Row returns a row of a table. The cells are Markdown.
func Row(cells ...string) string {
	row := "|"
	for _, cell := range cells {
		row += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return row + "\n"
}

// Table returns a table and an empty line, or nothing if there are no rows.
func Table(rows []string, header ...string) string {
	if len(rows) == 0 {
		return ""
	}
	return Row(header...) + strings.Repeat("|---", len(header)) + "|\n" + strings.Join(rows, "") + "\n"
}

// Anchor returns the fragment of a link to a heading, with its "#".
func Anchor(heading string) string {
	return "#" + strings.ReplaceAll(notInLinks.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}
