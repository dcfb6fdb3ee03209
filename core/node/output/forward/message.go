package forward

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"

	"github.com/instarhq/instar/core"
)

const (
	// severity is "informational" for both streams, as in systemd: many programs write all their log to stderr.
	severity = 6
	facility = 1 // user
	// maxSyslog is the longest message that RFC 5425 recommends and rsyslog accepts by default.
	maxSyslog = 8096
	// maxJournal keeps a message within a datagram.
	maxJournal = 64 << 10
	timeFormat = "2006-01-02T15:04:05.000000Z"
)

// encode returns a line as it is sent. Names need no escaping: they have only letters, digits and hyphens.
func (r *Receiver) encode(service string, entry *core.LogEntry) []byte {
	if entry.Line.Stream != "stderr" {
		entry.Line.Stream = "stdout"
	}
	if r.Scheme == "journal" {
		return journalMessage(service, entry)
	}
	message := syslogMessage(service, entry)
	if r.isStream() {
		return fmt.Appendf(nil, "%d %s", len(message), message)
	}
	return []byte(message)
}

// journalMessage uses the native protocol of the journal. The text is sent with its length, so it cannot add fields.
func journalMessage(service string, e *core.LogEntry) []byte {
	text := e.Line.Text[:min(len(e.Line.Text), maxJournal)]
	message := fmt.Appendf(nil, "PRIORITY=%d\nSYSLOG_IDENTIFIER=%s\nINSTAR_SERVICE=%[2]s\nINSTAR_REVISION=%d\n"+
		"INSTAR_INSTANCE=%s\nINSTAR_NODE=%s\nINSTAR_STREAM=%s\nINSTAR_TIME=%s\nMESSAGE\n",
		severity, service, e.Revision, e.Instance, e.Node, e.Line.Stream, e.Line.Time.UTC().Format(timeFormat))
	message = binary.LittleEndian.AppendUint64(message, uint64(len(text)))
	return append(append(message, text...), '\n')
}

// syslogMessage uses RFC 5424. RFC 5612 reserves the number 32473 for those who have no own one.
func syslogMessage(service string, e *core.LogEntry) string {
	text := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\t' {
			return ' '
		}
		return r
	}, e.Line.Text)
	message := fmt.Sprintf(`<%d>1 %s %s %.48s - %s [instar@32473 service=%q revision="%d" instance=%q] %s`,
		facility*8+severity, e.Line.Time.UTC().Format(timeFormat), e.Node, service, e.Line.Stream,
		service, e.Revision, e.Instance, text)
	return strings.ToValidUTF8(message[:min(len(message), maxSyslog)], "")
}
