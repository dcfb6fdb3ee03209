package client

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"
)

// Daemons of earlier versions read only Instar-Reason, which must be one line of at most 1,024 characters.
func TestReasonFitsItsHeaders(t *testing.T) {
	for _, reason := range []string{
		"fix\r\n\x00\nOPS-7", "fix " + strings.Repeat("ü\n", 9000) + "OPS-7", "fix \xff\nOPS-7",
	} {
		header := http.Header{}
		setReason(header, reason)
		short := header.Get("Instar-Reason")
		full, err := base64.StdEncoding.DecodeString(header.Get("Instar-Full-Reason"))
		if err != nil || len(full) > maxFullReason || utf8.RuneCountInString(short) > maxShortReason ||
			strings.ContainsAny(short, "\r\n\x00") {
			t.Errorf("%.20q: %q and %d bytes, %v", reason, short, len(full), err)
		}
		for _, text := range []string{short, string(full)} {
			if !utf8.ValidString(text) || !strings.HasPrefix(text, "fix") || !strings.HasSuffix(text, "OPS-7") {
				t.Errorf("%.20q becomes %q", reason, text)
			}
		}
	}
}
