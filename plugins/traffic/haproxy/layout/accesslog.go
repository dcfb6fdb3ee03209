package layout

import (
	"cmp"
	"encoding/hex"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
)

// logFields are the fields of a message for the access log. Texts of the client are hexadecimal, so that they cannot
// pose as other fields.
var logFields = []string{
	"%ci", "%[var(txn.instar_log_for)]", "%[var(txn.instar_log_method)]", "%[var(txn.instar_log_host)]",
	"%[var(txn.instar_log_path)]", "%ST", "%B", "%Ta", "%[var(txn.instar_route)]", "%b/%s",
}

// writeAccessLog writes the rules of a frontend that send a message about each request to the driver.
func (w *writer) writeAccessLog() {
	if w.settings.LogAddress == "" {
		return
	}
	w.line("    log %s len 8192 format raw local0 info", w.settings.LogAddress)
	w.line("    log-format '%s'", strings.Join(logFields, "|"))
	w.rule("set-log-level silent if { stopping }") // the next worker gets the request, and logs it
	w.rule("set-var(txn.instar_log_for) req.hdr_ip(x-forwarded-for,-1)")
	w.rule("set-var(txn.instar_log_method) method,concat(),bytes(0,32),hex")
	w.rule("set-var(txn.instar_log_host) req.fhdr(host),bytes(0,300),hex")
	w.rule("set-var(txn.instar_log_path) path,bytes(0,3000),hex")
}

// ParseLog reads a message that arrives now. The entry has HAProxy's name of the route, and server is BACKEND/SERVER.
// The entry is nil if the message is not about a request.
func ParseLog(message string, now time.Time) (entry *accesslog.Entry, server string) {
	fields := strings.Split(strings.TrimSpace(message), "|")
	if len(fields) != len(logFields) || fields[2] == "-" {
		return nil, ""
	}
	// HAProxy writes - or -1 for a missing value, which becomes the zero value here.
	address := func(i int) netip.Addr { a, _ := netip.ParseAddr(fields[i]); return a.Unmap() }
	text := func(i int) string { b, _ := hex.DecodeString(fields[i]); return string(b) }
	number := func(i int) int { n, _ := strconv.Atoi(fields[i]); return max(n, 0) }
	return &accesslog.Entry{
		Time: now.Add(-time.Duration(number(7)) * time.Millisecond).UTC(), Client: cmp.Or(address(1), address(0)).String(),
		Method: text(2), Host: text(3), Path: text(4), Status: number(5), Bytes: int64(number(6)),
		Duration: float64(number(7)), Route: fields[8],
	}, fields[9]
}
