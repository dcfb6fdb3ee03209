package table

import (
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"unicode"
)

// controlSequence begins the escape sequences that the client uses.
const controlSequence = "\x1b["

// ownSequence begins the sequences that a guard lets pass. The number is random, so that the text of users cannot
// contain it.
var ownSequence = controlSequence + strconv.FormatUint(rand.Uint64(), 10) + ";" // the generator has a random seed

// Own marks the escape sequences in text as the client's own. text must not contain unchecked text of users.
func (s Style) Own(text string) string {
	if !s.Guarded {
		return text
	}
	return strings.ReplaceAll(text, controlSequence, ownSequence)
}

// Guard returns a writer that replaces control characters with "·", except line ends, tabs and the sequences of a
// guarded Style. Each write must have whole characters and sequences.
func Guard(w io.Writer) io.Writer { return guard{w} }

type guard struct{ to io.Writer }

// Write implements io.Writer.
func (g guard) Write(data []byte) (int, error) {
	parts := strings.Split(strings.ReplaceAll(string(data), "\r\n", "\n"), ownSequence)
	for i, part := range parts {
		parts[i] = strings.Map(func(r rune) rune {
			if r != '\n' && r != '\t' && IsControl(r) {
				return '·'
			}
			return r
		}, part)
	}
	if _, err := io.WriteString(g.to, strings.Join(parts, controlSequence)); err != nil {
		return 0, err
	}
	return len(data), nil
}

// IsControl reports whether a character controls a terminal, ends a line, or changes the direction of text.
func IsControl(r rune) bool {
	return unicode.IsControl(r) || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
