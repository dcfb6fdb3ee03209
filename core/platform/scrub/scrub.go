// Package scrub removes secrets from the messages of other programs.
//
// A program rarely quotes a secret as it was given. A parser cuts it at a space or a slash and quotes the piece that it
// did not expect, a client escapes or encodes it, and a log shortens it. So a password is searched word by word, and
// in each encoding that a text may have.
//
// A mask tells that a word belongs to a password. A user who can put words into a message could therefore try them,
// and the short ones are few. Scrubber.Except prevents that.
package scrub

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Masked replaces a secret.
const Masked = "(masked)"

// Lengths in bytes.
const (
	shortestValue = 6 // a shorter value is in every message
	shortestWord  = 3 // a shorter word counts only between quotes, or beside its neighbor in the secret
	guessable     = 6 // all shorter words can be tried
	blockLength   = 8 // a long word is also searched in blocks, because a program may shorten it
)

// Secret is a value that must not be shown.
type Secret struct {
	Value string
	// Passwords are the parts of the value of which no piece may be shown either. The rest, such as the host of an
	// address, has words that other messages need.
	Passwords []string
}

// Scrubber masks secrets in texts. A nil Scrubber has none.
type Scrubber struct {
	values []string        // as they are, and as Go quotes them
	words  map[string]bool // of the passwords
	blocks map[string]bool // of long words
	pairs  map[pair]bool   // neighbors in a value, of which at least one belongs to a password
	known  map[string]bool // see Except
}

type pair struct{ first, second string }

// New returns a Scrubber for some secrets.
func New(secrets []Secret) *Scrubber {
	s := &Scrubber{words: map[string]bool{}, blocks: map[string]bool{}, pairs: map[pair]bool{}}
	for _, secret := range secrets {
		if len(secret.Value) >= shortestValue {
			quoted := strconv.Quote(secret.Value)
			s.values = append(s.values, secret.Value, quoted[1:len(quoted)-1])
		}
		for _, password := range secret.Passwords {
			s.addPassword(password)
		}
		s.addPairs(secret.Value)
	}

	slices.Sort(s.values)
	s.values = slices.Compact(s.values)
	return s
}

func (s *Scrubber) addPassword(password string) {
	// Of a percent sign that begins no escape, a parser of URLs quotes the next two bytes.
	texts := unescapings(password)
	for _, rest := range strings.Split(password, "%")[1:] {
		quoted := rest[:min(2, len(rest))]
		texts = append(texts, quoted, strconv.Quote(quoted))
	}

	for _, text := range texts {
		for _, word := range wordsOf(text) {
			s.words[word] = true
			for at := 0; at+blockLength <= len(word); at += blockLength {
				s.blocks[word[at:at+blockLength]] = true
			}
			if len(word) > blockLength {
				s.blocks[word[len(word)-blockLength:]] = true
			}
		}
	}
}

func (s *Scrubber) addPairs(value string) {
	for _, text := range unescapings(value) {
		words := wordsOf(text)
		for i := 1; i < len(words); i++ {
			if s.words[words[i-1]] || s.words[words[i]] {
				s.pairs[pair{words[i-1], words[i]}] = true
			}
		}
	}
}

// Except returns a Scrubber for the answer to a request. It leaves the short words that the request has, so that its
// author does not learn which of them belong to a password.
func (s *Scrubber) Except(request string) *Scrubber {
	if s == nil {
		return nil
	}

	other := *s
	other.known = map[string]bool{}
	for _, text := range unescapings(request) {
		for _, word := range wordsOf(text) {
			other.known[word] = len(word) < guessable
		}
	}
	return &other
}

// span is a range of bytes in a text.
type span struct{ from, to int }

// Replace returns a text without the secrets.
func (s *Scrubber) Replace(text string) string {
	if s == nil {
		return text
	}
	return mask(text, append(s.findValues(text), s.findPieces(text)...))
}

func (s *Scrubber) findValues(text string) (found []span) {
	for _, value := range s.values {
		for from := 0; ; from++ {
			at := strings.Index(text[from:], value)
			if at < 0 {
				break
			}
			from += at
			found = append(found, span{from, from + len(value)})
		}
	}
	return found
}

const quotes = "\"'`"

// field matches what stands between spaces and quotes. It is masked as a whole, because the punctuation and the short
// words around a piece of a password most probably belong to that, too.
var field = regexp.MustCompile(`[^\s` + quotes + `]+`)

// findPieces returns the fields of a text that have a piece of a password.
func (s *Scrubber) findPieces(text string) (found []span) {
	if len(s.words) == 0 {
		return nil
	}

	var previous span // the last field with a word
	var endings []string
	for _, at := range field.FindAllStringIndex(text, -1) {
		current := span{at[0], at[1]}
		content := text[current.from:current.to]
		if !hasWord(content) {
			continue
		}

		var ownEndings []string
		for _, reading := range unescapings(content) {
			words := wordsOf(reading)
			if len(words) == 0 {
				continue
			}
			ownEndings = append(ownEndings, words[len(words)-1])

			if slices.ContainsFunc(endings, func(last string) bool { return s.isPair(last, words[0]) }) {
				found = append(found, previous, current)
			}
			if s.hasPiece(words) || s.isQuotedPiece(text, current, reading) {
				found = append(found, current)
			}
		}
		if slices.ContainsFunc(decodings(content), s.hasDecodedPiece) {
			found = append(found, current)
		}
		previous, endings = current, ownEndings
	}

	// A colon or a comma at the end of a field belongs to the message.
	for i, f := range found {
		if strings.ContainsRune(":,", rune(text[f.to-1])) {
			found[i].to--
		}
	}
	return found
}

func (s *Scrubber) isWord(word string) bool { return s.words[word] && !s.known[word] }

func (s *Scrubber) isPair(first, second string) bool {
	return s.pairs[pair{first, second}] && slices.ContainsFunc([]string{first, second}, s.isWord)
}

func (s *Scrubber) hasPiece(words []string) bool {
	for i, word := range words {
		if len(word) >= shortestWord && s.isWord(word) {
			return true
		}
		if i > 0 && s.isPair(words[i-1], word) {
			return true
		}
		for at := 0; at+blockLength <= len(word); at++ {
			if s.blocks[word[at:at+blockLength]] {
				return true
			}
		}
	}
	return false
}

// hasDecodedPiece ignores short texts. What was never encoded decodes to noise, which has short words by chance.
func (s *Scrubber) hasDecodedPiece(decoded string) bool {
	isNoise := func(r rune) bool { return r == unicode.ReplacementChar || unicode.IsControl(r) }
	return slices.ContainsFunc(strings.FieldsFunc(decoded, isNoise), func(text string) bool {
		return len(text) >= shortestValue && s.hasPiece(wordsOf(text))
	})
}

// isQuotedPiece reports whether a field has only words of passwords, and no other word stands between its quotes.
func (s *Scrubber) isQuotedPiece(text string, at span, reading string) bool {
	if slices.ContainsFunc(wordsOf(reading), func(word string) bool { return !s.isWord(word) }) {
		return false
	}

	before, after := text[:at.from], text[at.to:]
	before = before[len(strings.TrimRightFunc(before, isSeparator)):]
	after = after[:len(after)-len(strings.TrimLeftFunc(after, isSeparator))]

	// The quotes may be escaped. Then they are part of the field.
	return strings.ContainsAny(before+reading[:1], quotes) && strings.ContainsAny(reading+after, quotes)
}

// mask replaces some spans. Two of them with only punctuation in between become one.
func mask(text string, spans []span) string {
	if len(spans) == 0 {
		return text
	}
	slices.SortFunc(spans, func(a, b span) int { return a.from - b.from })

	var out strings.Builder
	end := 0
	for i, s := range spans {
		gap := text[end:max(end, s.from)]
		isApart := hasWord(gap) || strings.Contains(gap, "\n")
		if i == 0 || isApart {
			out.WriteString(gap + Masked)
		}
		end = max(end, s.to)
	}
	return out.String() + text[end:]
}

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

func hasWord(text string) bool { return strings.TrimLeftFunc(text, isSeparator) != "" }

// wordsOf returns the runs of letters and digits. They are in lower case, as a program prints the name of a host.
func wordsOf(text string) []string { return strings.FieldsFunc(strings.ToLower(text), isSeparator) }
