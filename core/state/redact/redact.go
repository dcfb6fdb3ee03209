package redact

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Masked replaces each secret.
const Masked = "(masked)"

// minSecretLength is the length of the shortest secrets that are searched for in texts. Replacing shorter ones, such as
// "1" or "true", would make the texts unreadable.
const minSecretLength = 6

// secretPatterns match tokens, private keys, and credentials in headers and URLs.
var secretPatterns = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`\b(instar(?:join)?_)[a-z2-7]{20,}`), "${1}" + Masked},
	{regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----`), Masked},
	{regexp.MustCompile(`PRIVATE\+KEY\+[A-Za-z0-9+/=.\-]+`), Masked},
	{regexp.MustCompile(`(?i)\b((?:bearer|basic) )[A-Za-z0-9+/=._~-]{8,}`), "${1}" + Masked},
	{regexp.MustCompile(`(://[^/\s:@"]*:)[^@/\s"]+@`), "${1}" + Masked + "@"},
}

// Redactor replaces secrets in texts.
type Redactor struct{ replacer *strings.Replacer }

// NewRedactor returns a Redactor for the given secrets. It also replaces what secretPatterns match.
func NewRedactor(secrets []string) *Redactor {
	known := map[string]bool{}
	for _, s := range secrets {
		if len(s) < minSecretLength {
			continue
		}
		// A secret may be quoted in logs and in JSON.
		known[s], known[trimQuotes(strconv.Quote(s))] = true, true
		if data, err := json.Marshal(s); err == nil {
			known[trimQuotes(string(data))] = true
		}
		for line := range strings.Lines(s) { // logs may write each line of a secret separately
			line = strings.TrimSpace(line)
			if len(line) >= minSecretLength {
				known[line] = true
			}
		}
	}
	sorted := make([]string, 0, len(known))
	for s := range known {
		sorted = append(sorted, s)
	}
	// The longest first, because a secret may begin with another one.
	slices.SortFunc(sorted, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), strings.Compare(a, b)) })
	pairs := make([]string, 0, 2*len(sorted))
	for _, s := range sorted {
		pairs = append(pairs, s, Masked)
	}
	return &Redactor{replacer: strings.NewReplacer(pairs...)}
}

func trimQuotes(s string) string { return s[1 : len(s)-1] }

// Bytes returns a text in which the secrets are replaced.
func (r *Redactor) Bytes(text []byte) []byte {
	out := r.replacer.Replace(string(text))
	for _, p := range secretPatterns {
		out = p.pattern.ReplaceAllString(out, p.replacement)
	}
	return []byte(out)
}
