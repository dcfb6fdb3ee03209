// Package cause compares the texts of failures. A failure that lasts is stored once (I14), although its text may differ
// with each attempt.
package cause

import (
	"regexp"
	"strings"
)

// volatile matches the parts of a text that differ between attempts.
var volatile = regexp.MustCompile(`(?i)` + strings.Join([]string{
	`[0-9a-f.:\[\]]+:[0-9]+->`,                                // the local end of a connection
	`[0-9]+(\.[0-9]+){3}|\[[0-9a-f:]+\]`,                      // one of the addresses of a host
	`[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?`,                   // a time of day
	`\b([0-9.]+(ns|µs|ms|s|m|h))+\b`,                          // a duration
	`\b[0-9.]+ ?([kmgt]i?b|bytes)\b`,                          // a size
	`(request|host|trace)[ _-]?id[\\"]*[:=][ \\"]*[^\s,\\"]+`, // the id of a request
	`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`,               // a UUID
	`-s[0-9]+-[0-9]{8}T[0-9]{6}Z`,                             // the end of the name of a snapshot
	`[0-9]{6,}(\.[0-9]+)?`,                                    // a timestamp, or the name of a temporary file
}, "|"))

// hangUp matches the ways in which a client notices that its server has ended the connection. Which of them it meets
// first is a race.
var hangUp = regexp.MustCompile(`((read|write|readfrom)( tcp \S+)?: )+` +
	`(connection reset by peer|broken pipe|use of closed network connection)`)

// essence returns a text without what differs between attempts.
func essence(text string) string {
	return volatile.ReplaceAllString(hangUp.ReplaceAllString(text, "connection reset"), "")
}

// IsSame reports whether two texts describe the same failure.
func IsSame(a, b string) bool {
	return a == b || a != "" && b != "" && essence(a) == essence(b)
}

// Keep returns the stored text if the current one describes the same failure, and otherwise the current one.
func Keep(stored, current string) string {
	if IsSame(stored, current) {
		return stored
	}
	return current
}
