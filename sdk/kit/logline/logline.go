// Package logline has the marks for output of an instance that is incomplete.
package logline

import "unicode/utf8"

// Dropped is the text of a line that stands for lines which a driver no longer has.
const Dropped = "(instar: lines may be missing here, because the driver keeps only the newest output)"

// CutMark ends a line that was too long.
const CutMark = " (instar: line cut at 64 KiB)"

// maxBytes is the length at which drivers cut a line.
const maxBytes = 64 << 10

// Cut reports whether a driver may have cut a line. It then returns the beginning, with room for CutMark.
func Cut(text string) (beginning string, isCut bool) {
	if len(text) <= maxBytes-utf8.UTFMax { // a driver may have removed a part of a character
		return text, false
	}

	end := maxBytes - len(CutMark)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end], true
}

// MarkCut adds CutMark to a line that a driver may have cut.
func MarkCut(text string) string {
	if beginning, isCut := Cut(text); isCut {
		return beginning + CutMark
	}
	return text
}
