package table

import "strings"

// gap is the space between two columns, and indent that before the further lines of a row.
const (
	gap    = 2
	indent = "  "
)

// fitting returns how many columns fit a terminal: at least one, and all if its width is 0.
func fitting(widths []int, terminal int) int {
	used := -gap
	for i, width := range widths {
		used += gap + width
		if terminal > 0 && used > terminal {
			return max(i, 1)
		}
	}
	return len(widths)
}

// overflow returns lines with the cells of a row from a column on, each with its title. So no value is cut. A line
// breaks between cells, and within a long cell between words.
func (t *Table) overflow(row []string, from int, style Style) (lines []string) {
	isBroken := false // the last line has the rest of a cell, beside which the next title would be overlooked
	add := func(separator, text string) {
		if last := len(lines) - 1; last >= 0 && Width(lines[last]+separator+text) <= style.Columns {
			lines[last] += separator + text
		} else {
			lines = append(lines, indent+text)
		}
	}
	for i := from; i < min(len(row), len(t.header)); i++ {
		cell := row[i]
		if cell == "" {
			continue
		}
		if t.header[i] != "" {
			cell = style.Faint(strings.ToLower(t.header[i])+":") + " " + cell
		}
		fits := Width(indent+cell) <= style.Columns
		if fits && !isBroken {
			add("  ", cell)
			continue
		}
		isBroken = !fits
		words := strings.Split(cell, " ")
		lines = append(lines, indent+words[0])
		for _, word := range words[1:] {
			add(" ", word)
		}
	}
	return lines
}
