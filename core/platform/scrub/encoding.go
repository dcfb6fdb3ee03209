package scrub

import (
	"encoding/base64"
	"encoding/hex"
	"html"
	"regexp"
	"strconv"
	"strings"
)

var (
	percentEscape   = regexp.MustCompile(`%[[:xdigit:]]{2}`)
	backslashEscape = regexp.MustCompile(`\\(u[[:xdigit:]]{4}|x[[:xdigit:]]{2}|[nrt\\])`)

	base64Text = regexp.MustCompile(`[\w+/-]{8,}`)
	hexText    = regexp.MustCompile(`[[:xdigit:]]{12,}`)
	urlSafe    = strings.NewReplacer("-", "+", "_", "/")
)

// unescapings returns a text, and how it reads without the escapes of URLs, JSON, Go and HTML. One program may quote
// another, so there can be two layers.
func unescapings(text string) []string {
	all := []string{text}
	if !strings.ContainsAny(text, `%\&`) {
		return all
	}

	seen := map[string]bool{text: true}
	for range 2 {
		for _, escaped := range all {
			for _, plain := range []string{unescapePercent(escaped), unescapeBackslash(escaped), html.UnescapeString(escaped)} {
				if !seen[plain] {
					seen[plain], all = true, append(all, plain)
				}
			}
		}
	}
	return all
}

// unescapePercent leaves a percent sign that begins no escape, for which url.PathUnescape refuses the whole text.
func unescapePercent(text string) string {
	return percentEscape.ReplaceAllStringFunc(text, func(escape string) string {
		value, _ := hex.DecodeString(escape[1:]) // it has two digits
		return string(value)
	})
}

func unescapeBackslash(text string) string {
	return backslashEscape.ReplaceAllStringFunc(text, func(escape string) string {
		value, _ := strconv.Unquote(`"` + escape + `"`) // half of a surrogate pair becomes nothing
		return value
	})
}

// decodings returns what the parts of a text would mean in base64 and in hexadecimal. It is unknown where the encoded
// part begins, so it tries each alignment.
func decodings(text string) (all []string) {
	for _, encoded := range base64Text.FindAllString(unescapePercent(text), -1) {
		for skipped := range 4 {
			decoded, _ := base64.RawStdEncoding.DecodeString(urlSafe.Replace(encoded[skipped:])) // up to a cut end
			all = append(all, string(decoded))
		}
	}
	for _, encoded := range hexText.FindAllString(text, -1) {
		for skipped := range 2 {
			decoded, _ := hex.DecodeString(encoded[skipped:]) // up to a cut end
			all = append(all, string(decoded))
		}
	}
	return all
}
