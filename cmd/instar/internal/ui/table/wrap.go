package table

import (
	"regexp"
	"strings"
)

var (
	// word includes the spaces after it. What is in quotes or braces is one word.
	word        = regexp.MustCompile("(?:`[^`]*`|\"[^\"]*\"|\\B'[^']*'|\\{[^}]*\\}|[^ ])+ *")
	endOfClause = regexp.MustCompile(`\S([:;,.] +|  +)$`)
	// A clause is prose if it has a word of the first kind, and none of the second.
	ofProse   = regexp.MustCompile(`^(the|an?|is|are|was|has|have|its?|of|that|and|or|not?|with|for|which|goes) *$`)
	ofCommand = regexp.MustCompile(`^\(?(instard? |--?[a-zA-Z])`)
	// label is what stands before the text of a line: an indent, a mark, or a word such as "hint:".
	label = regexp.MustCompile(`^ *([^\pL\pN ] |(error|hint|cause|next): )?`)
)

// Wrap breaks the lines of a message that are wider than the terminal, and indents their further lines. It never breaks
// what may be a command, because that must work when it is pasted.
func (s Style) Wrap(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if s.Columns > 0 && Width(line) > s.Columns {
			lines[i] = wrapLine(line, s.Columns)
		}
	}
	return strings.Join(lines, "\n")
}

func wrapLine(line string, columns int) string {
	hanging := max(Width(label.FindString(escape.ReplaceAllString(line, ""))), len(indent))
	text := strings.TrimLeft(line, " ")
	done, current := "", line[:len(line)-len(text)]

	for _, piece := range unbreakable(text) {
		width := Width(strings.TrimRight(piece, " "))
		if Width(current) > hanging && Width(current)+width > columns {
			done += strings.TrimRight(current, " ") + "\n"
			current = strings.Repeat(" ", hanging)
		}
		current += piece
	}
	return done + current
}

// unbreakable cuts a text into the words of its prose, and its other clauses.
func unbreakable(text string) (pieces []string) {
	words := word.FindAllString(text, -1)
	begin, hasProse, hasCommand := 0, false, false
	for i := range words {
		plain := escape.ReplaceAllString(words[i], "")
		hasProse = hasProse || ofProse.MatchString(plain)
		hasCommand = hasCommand || ofCommand.MatchString(plain)
		isLast := i == len(words)-1 || strings.HasPrefix(escape.ReplaceAllString(words[i+1], ""), "(")
		if !isLast && !endOfClause.MatchString(plain) {
			continue
		}

		if clause := words[begin : i+1]; hasProse && !hasCommand {
			pieces = append(pieces, clause...)
		} else {
			pieces = append(pieces, strings.Join(clause, ""))
		}
		begin, hasProse, hasCommand = i+1, false, false
	}
	return pieces
}
