package spec

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
)

// within converts a position in the value of a string expression to a range in the file. rng is the range of the
// expression; line and column are those in its value, from 1. The result is the word at the position, or rng if the
// string contains computed parts.
func (s *Sources) within(rng hcl.Range, line, column int) hcl.Range {
	file := s.files[rng.Filename]
	if file == nil || rng.End.Byte > len(file.Bytes) {
		return rng
	}
	source := string(file.Bytes[rng.Start.Byte:rng.End.Byte])
	at := -1
	switch {
	case strings.HasPrefix(source, "<<"):
		at = withinHeredoc(source, line, column)
	case strings.HasPrefix(source, `"`):
		at = withinQuotes(source, line, column)
	}
	if at < 0 || at > len(source) {
		return rng
	}
	start := advance(rng.Start, source[:at])
	return hcl.Range{Filename: rng.Filename, Start: start, End: advance(start, word(source[at:]))}
}

// withinQuotes finds the position in a quoted string. It returns -1 if the string has a computed part.
func withinQuotes(source string, line, column int) int {
	for at, l, c := 1, 1, 1; at < len(source); {
		if l == line && c == column {
			return at
		}
		var size int
		switch rest := source[at:]; {
		case strings.HasPrefix(rest, "$${"), strings.HasPrefix(rest, "%%{"):
			size = 2
		case strings.HasPrefix(rest, "${"), strings.HasPrefix(rest, "%{"):
			return -1
		case strings.HasPrefix(rest, `\u`):
			size = 6
		case strings.HasPrefix(rest, `\U`):
			size = 10
		case rest[0] == '\\':
			size = 2
			if rest[1] == 'n' {
				l, c = l+1, 0
			}
		default:
			_, size = utf8.DecodeRuneInString(rest)
		}
		at += size
		c++
	}
	return -1
}

// withinHeredoc finds the position in a heredoc, and considers the indentation that <<- removes.
func withinHeredoc(source string, line, column int) int {
	if strings.Contains(source, "${") || strings.Contains(source, "%{") {
		return -1
	}
	lines := strings.SplitAfter(source, "\n")
	if line >= len(lines)-1 {
		return -1
	}
	indent := 0
	if strings.HasPrefix(source, "<<-") {
		indent = 1 << 20
		for _, l := range lines[1 : len(lines)-1] {
			if strings.TrimSpace(l) != "" {
				indent = min(indent, len(l)-len(strings.TrimLeft(l, " \t")))
			}
		}
	}
	at := indent
	for _, l := range lines[:line] {
		at += len(l)
	}
	for ; column > 1 && at < len(source); column-- {
		_, size := utf8.DecodeRuneInString(source[at:])
		at += size
	}
	return at
}

// word returns the name, number or sign at the beginning of a text.
func word(text string) string {
	end := strings.IndexFunc(text, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	switch {
	case end > 0:
		return text[:end]
	case end < 0 || text == "" || text[0] == '\n':
		return text[:0]
	}
	_, size := utf8.DecodeRuneInString(text)
	return text[:size]
}

func advance(p hcl.Pos, over string) hcl.Pos {
	for _, r := range over {
		p.Column++
		if r == '\n' {
			p.Line, p.Column = p.Line+1, 1
		}
	}
	p.Byte += len(over)
	return p
}
