// Package table prints aligned tables for people, and formats the values in them.
package table

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Style colours text; the zero Style does not.
type Style struct {
	Color   bool
	Guarded bool // the text is written to a Guard
	Columns int  // the width of the terminal; 0: lines may have any length
}

// The colours that have a meaning in every table.
const (
	red    = "31"
	green  = "32"
	yellow = "33"
	faint  = "2"
	bold   = "1"
)

// Good is for healthy and successful states.
func (s Style) Good(text string) string { return s.paint(green, text) }

// Bad is for failures.
func (s Style) Bad(text string) string { return s.paint(red, text) }

// Warn is for changes in progress and for warnings.
func (s Style) Warn(text string) string { return s.paint(yellow, text) }

// Faint is for details.
func (s Style) Faint(text string) string { return s.paint(faint, text) }

// Bold is for headings.
func (s Style) Bold(text string) string { return s.paint(bold, text) }

func (s Style) paint(code, text string) string {
	if !s.Color || text == "" {
		return text
	}
	return s.Own("\x1b["+code+"m") + text + s.Own("\x1b[0m")
}

var escape = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Width is how many columns text takes on a terminal, without its escapes.
func Width(text string) int { return utf8.RuneCountInString(escape.ReplaceAllString(text, "")) }

// Pad fills text with blanks to width columns.
func Pad(text string, width int) string {
	if n := width - Width(text); n > 0 {
		return text + strings.Repeat(" ", n)
	}
	return text
}

// Clean replaces control characters with "·", so that names and log lines cannot control the terminal.
func Clean(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' {
			return ' '
		}
		if IsControl(r) {
			return '·'
		}
		return r
	}, text)
}

// Table collects rows under a header.
type Table struct {
	header []string
	rows   [][]string
}

// New makes a table with the given column titles.
func New(header ...string) *Table { return &Table{header: header} }

// Row adds a row; missing cells are empty. Line breaks become spaces, so that a cell cannot imitate a row.
func (t *Table) Row(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = strings.ReplaceAll(cell, "\n", " ")
	}
	t.rows = append(t.rows, row)
}

// DropIfEmpty removes those of some columns in which no row has a value.
func (t *Table) DropIfEmpty(titles ...string) {
	for _, title := range titles {
		i := slices.Index(t.header, title)
		if slices.ContainsFunc(t.rows, func(row []string) bool { return row[i] != "" }) {
			continue
		}

		t.header = slices.Delete(t.header, i, i+1)
		for n := range t.rows {
			t.rows[n] = slices.Delete(t.rows[n], i, i+1)
		}
	}
}

// Len is the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Write prints the table; columns are as wide as their widest cell, two blanks apart. Those that the terminal has no
// room for continue below each row.
func (t *Table) Write(w io.Writer, style Style) error {
	widths := make([]int, len(t.header))
	for _, row := range append([][]string{t.header}, t.rows...) {
		for i, cell := range row {
			if i < len(widths) {
				widths[i] = max(widths[i], Width(cell))
			}
		}
	}
	head := make([]string, len(t.header))
	for i, h := range t.header {
		head[i] = style.Faint(h)
	}
	shown := fitting(widths, style.Columns)
	for n, row := range append([][]string{head}, t.rows...) {
		var line strings.Builder
		for i := range shown {
			cell := ""
			if i < len(row) {
				cell = row[i]
			}
			line.WriteString(Pad(cell, widths[i]+gap))
		}
		lines := []string{strings.TrimRight(line.String(), " ")}
		if n > 0 {
			lines = append(lines, t.overflow(row, shown, style)...)
		}
		if _, err := fmt.Fprintln(w, strings.Join(lines, "\n")); err != nil {
			return err
		}
	}
	return nil
}
