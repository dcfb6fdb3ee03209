package layout

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/sdk"
)

// The rules for a route's filters are in each of its backends, so other routes do not pay for them, and a change of
// them is a reload.

// filterWriters are in the order in which the filters apply.
var filterWriters = []struct {
	capability sdk.Capability
	write      func(*writer, *Route)
}{
	{sdk.CapAllow, (*writer).writeAllow},
	{sdk.CapRateLimit, (*writer).writeRateLimit},
	{sdk.CapRedirect, (*writer).writeRedirects},
	{sdk.CapMaintenance, (*writer).writeMaintenance},
	{sdk.CapBasicAuth, (*writer).writeBasicAuth},
	{sdk.CapStripPrefix, (*writer).writeStripPrefix},
	{sdk.CapHeaders, (*writer).writeHeaders},
	{sdk.CapCompress, (*writer).writeCompression},
	{sdk.CapPages, (*writer).writePages},
	{sdk.CapProxyProtocol, (*writer).writeSendProxy},
}

// Capabilities returns those for the hosts and filters that a configuration can have.
func Capabilities() []sdk.Capability {
	all := []sdk.Capability{sdk.CapWildcardHosts, sdk.CapExactRedirect}
	for _, f := range filterWriters {
		all = append(all, f.capability)
	}
	return all
}

func (w *writer) writeFilters(r *Route) {
	if r.hasGate() {
		// The frontend has removed X-Forwarded-For unless a trusted proxy sent it.
		w.rule("set-var(txn.instar_client) src unless { req.fhdr(x-forwarded-for) -m found }")
		w.rule("set-var(txn.instar_client) req.hdr_ip(x-forwarded-for,-1)")
	}
	needs := r.Spec.Needs()
	for _, f := range filterWriters {
		if slices.Contains(needs, f.capability) {
			f.write(w, r)
		}
	}
}

// hasGate reports whether a route has a backend without servers, which applies its filters while no instance serves.
func (r *Route) hasGate() bool { return r.Spec.Filters != nil && r.Spec.Protocol == sdk.ProtocolHTTP }

func (r *Route) gateName() string { return "instar-" + r.Name + "-gate" }

func (w *writer) writeGate(r *Route) {
	if !r.hasGate() {
		return
	}
	w.line("\nbackend %s from instar-http", r.gateName())
	limit := r.Spec.Filters.RateLimit
	if limit != nil { // all backends of the route count here
		per := milliseconds(limit.Per)
		w.line("    stick-table type ipv6 size 100k expire %dms store gpc0,gpc0_rate(%dms)", 2*per, per)
	}
	w.writeFilters(r)
	w.countUnserved("")
}

func (w *writer) rule(format string, args ...any) { w.line("    http-request "+format, args...) }

// refuse writes a rule that answers with a line of the driver's own text. rest has headers and the condition.
func (w *writer) refuse(status int, text, rest string) {
	w.rule(`return status %d content-type text/plain string "%s\n" %s`, status, text, rest)
}

// decline is refuse for a filter. Filters answer with deny, because their backend counts that, unlike return.
func (w *writer) decline(status int, text, rest string) {
	w.rule(`deny status %d content-type text/plain string "%s\n" %s`, status, text, rest)
}

// literal returns a log format for a declared text. HAProxy interprets nothing in it.
func literal(text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%%[bin(%x)]", text)
}

// DataFiles matches the names of all files with networks, pages and guarded paths.
const DataFiles = "instar-*.data"

// dataFile is the name of the file with some content. So another content is another shape.
func dataFile(content string) string {
	return fmt.Sprintf("instar-%.16x.data", sha256.Sum256([]byte(content)))
}

// addFile adds a file to the rendering, and returns its path.
func (w *writer) addFile(content string) string {
	w.files[dataFile(content)] = content
	return filepath.Join(w.settings.Directory, dataFile(content))
}

// page returns the arguments of a rule that answers with an HTML document.
func (w *writer) page(html string) string {
	return `content-type "text/html; charset=utf-8" file ` + w.addFile(html) + " hdr Cache-Control no-store"
}

// isBelow returns the condition that the decoded path begins with some segments.
func isBelow(prefix string) string {
	return fmt.Sprintf("{ path,url_dec,concat(/),hex -m beg %X }", prefix+"/")
}

// pathAfter returns the sample of the escaped path after a prefix and the slash that follows it.
func pathAfter(prefix string) string {
	return fmt.Sprintf(`path,regsub("^(%%..|[^%%]){%d}(/|%%..)?","")`, len(prefix))
}

// writeReserve makes room for long declared headers. By default HAProxy keeps 1 KiB of a buffer free for all new
// headers, and fails a message with a large body if they need more.
func (w *writer) writeReserve(routes []*Route) {
	isLong := func(headers map[string]string) bool {
		size := 0
		for name, value := range headers {
			size += len(name) + len(value) + 8 // with HAProxy's record of it
		}
		return size > 640
	}
	for _, r := range routes {
		f := r.Spec.Filters
		if f != nil && (isLong(f.RequestHeaders) || isLong(f.ResponseHeaders)) {
			w.line("\nglobal\n    tune.maxrewrite 3072")
			return
		}
	}
}
