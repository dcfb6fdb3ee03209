package client

import (
	"encoding/base64"
	"net/http"
	"strings"
	"unicode"
)

const (
	// maxShortReason is the limit of the header Instar-Reason, which daemons of all versions read.
	maxShortReason = 1024
	// maxFullReason is in bytes. In base64, it fits into the 8 KiB that proxies allow for a header.
	maxFullReason = 6000
)

// setReason adds a reason to a request. One that has line breaks or is long is sent twice: whole, and as one short
// line.
func setReason(header http.Header, reason string) {
	reason = strings.TrimSpace(strings.ToValidUTF8(strings.ReplaceAll(reason, "\r\n", "\n"), "\uFFFD"))
	if reason == "" {
		return
	}
	short := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, reason)
	if len([]rune(short)) > maxShortReason {
		short = shorten(short, maxShortReason)
	}
	header.Set("Instar-Reason", short)
	if short != reason {
		header.Set("Instar-Full-Reason", base64.StdEncoding.EncodeToString([]byte(shorten(reason, maxFullReason))))
	}
}

// shorten cuts a text to a number of bytes. It keeps the end, too, where a commit message names its ticket.
func shorten(text string, limit int) string {
	const gap = " […] "
	if len(text) <= limit {
		return text
	}
	end := limit / 4
	return strings.ToValidUTF8(text[:limit-end-len(gap)], "") + gap + strings.ToValidUTF8(text[len(text)-end:], "")
}
