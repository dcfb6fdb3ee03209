package layout

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/trusted"
	"github.com/instarhq/instar/sdk"
)

// frontend has the inputs of the part of the configuration for one listener.
type frontend struct {
	address  string
	protocol sdk.Protocol
	route    string // the name of the route of a TCP listener
	paths    bool   // any of its routes has a path
	sticky   bool   // clients of any of its routes stay at a revision
	// the certificate files of its routes, sorted and separated by spaces; empty: only binds can set TLS
	certificates string
	wildcards    bool   // any of its routes has one
	guards       string // see guardLines
}

// listFrontends gives the frontends for the listeners of routes, sorted by address.
func listFrontends(routes []*Route) []frontend {
	at, certificates := make(map[string]frontend), make(map[string][]string)
	for _, r := range routes {
		before := at[r.Spec.Listen]
		f := frontend{
			address: r.Spec.Listen, protocol: r.Spec.Protocol, paths: before.paths || r.Spec.Path != "",
			sticky: before.sticky || r.Spec.Sticky != nil, guards: before.guards + guardLines(r.Spec),
			wildcards: before.wildcards || strings.HasPrefix(r.Spec.Host, "*"),
		}
		if f.protocol == sdk.ProtocolTCP {
			f.route = r.Name
		}
		if r.Spec.TLS != nil {
			certificates[f.address] = append(certificates[f.address], CertificateFile(r.Spec.TLS))
		}
		at[f.address] = f
	}
	for address, files := range certificates {
		slices.Sort(files)
		f := at[address]
		f.certificates = strings.Join(slices.Compact(files), " ")
		at[address] = f
	}
	return slices.SortedFunc(maps.Values(at), func(a, b frontend) int { return strings.Compare(a.address, b.address) })
}

// listCertificates gives the content of a frontend's crt-list. A bind line has room for fewer than 30 certificates.
func (f frontend) listCertificates(directory string) string {
	var list strings.Builder
	for file := range strings.FieldsSeq(f.certificates) {
		list.WriteString(filepath.Join(directory, file) + "\n")
	}
	return list.String()
}

// writeBind writes the two bind lines of a frontend: its address, and the inner address, to which a worker that a
// reload has replaced forwards the requests that it still gets.
func (w *writer) writeBind(f frontend) {
	address := f.address
	at := address
	if strings.HasPrefix(address, ":") {
		at = "*" + address
		if w.settings.DualStack {
			at = "[::]" + address + " v4v6"
		}
	}
	if f.certificates != "" { // the parameters of binds come later and take precedence
		at += " ssl crt-list " + filepath.Join(w.settings.Directory, listFile(f.certificates))
		if f.protocol == sdk.ProtocolHTTP {
			at += " alpn h2,http/1.1"
		}
	}
	w.line("    bind %s", strings.TrimSpace(at+" "+w.settings.Binds[address]))
	w.line("    bind %s accept-proxy name %s", w.findInnerAddress(address), innerName)
}

// innerName is the name of the inner bind line. It identifies connections from a replaced worker.
const innerName = "instar-next"

// writeForPeers writes a tcp-request rule for connections from some networks.
func (w *writer) writeForPeers(rule string, peers []netip.Prefix) {
	const perLine = 16 // HAProxy accepts 64 words in a line
	for networks := range slices.Chunk(peers, perLine) {
		var list strings.Builder
		for _, n := range networks {
			list.WriteString(" " + n.String())
		}
		w.line("    tcp-request %s if { src%s }", rule, list.String())
	}
}

// writeForwardedRules writes the rules that drop the headers that only trusted proxies may send, and replace X-Real-Ip
// of other clients. Requests from a replaced worker have passed these rules already.
func (w *writer) writeForwardedRules() {
	w.writeForPeers(w.peerRule+" set-var(sess.instar_front) bool(true)", w.settings.TrustedProxies)
	untrusted := "!{ so_name " + innerName + " }"
	if len(w.settings.TrustedProxies) > 0 {
		untrusted += " !{ var(sess.instar_front) -m bool }"
	}
	w.line("    http-request set-var(txn.instar_real) bool(true) if { req.fhdr(%s) -m found } %s",
		trusted.RealIP, untrusted)
	w.line("    http-request del-header '%s' -m reg if %s", trusted.Pattern(), untrusted)
	w.line("    http-request set-header %s %%[src] if { var(txn.instar_real) -m found }", trusted.RealIP)
}

// findInnerAddress gives the inner address of a listener: a loopback address of its own, with the listener's port. An
// abstract socket does not work: HAProxy 2.6 cannot pause it, and exits if a reload fails because an address is in use.
func (w *writer) findInnerAddress(address string) string {
	sum := sha256.Sum256([]byte(w.settings.Token + " " + address))
	port := address[strings.LastIndexByte(address, ':')+1:]
	return fmt.Sprintf("127.%d.%d.%d:%s", 1+sum[0]%254, sum[1], 1+sum[2]%254, port)
}

func (w *writer) writeFrontend(f frontend) {
	name := Listener(f.address)
	w.line("\nfrontend %s from instar-%s", name, f.protocol)
	w.writeBind(f)
	w.writeForPeers("connection expect-proxy layer4", w.settings.ProxyProtocolFrom)
	if f.protocol == sdk.ProtocolTCP {
		w.writeTCPRules(name, f.route)
	} else {
		w.writeForwardedRules()
		w.writeAccessLog()
		w.writeHTTPRules(name, f)
	}
	w.line("    use_backend %%[var(txn.instar_to)]")
	w.line("\nbackend %s-next from instar-%s", name, f.protocol)
	w.line("    server next %s send-proxy-v2", w.findInnerAddress(f.address))
}

// writeHTTPRules writes the rules that choose the backend of a request by the map. Each decision is one lookup in the
// map, so no request sees half of a change.
func (w *writer) writeHTTPRules(name string, f frontend) {
	file := filepath.Join(w.settings.Directory, MapFile)
	rule := w.rule
	const open, unrouted = "unless { var(txn.instar_to) -m found }", "unless { var(txn.instar_to) -m found } || { " +
		"var(txn.instar_route) -m found }"
	rule("set-var(txn.instar_to) str(%s-next) if { stopping }", name)
	if f.paths {
		rule("return status 400 content-type text/plain string \"The path has dot segments.\\n\" if { " +
			"path,url_dec,concat(/) -m sub /../ /./ } !{ var(txn.instar_to) -m found }")
		rule("set-var(txn.instar_path) path,url_dec,concat(/) %s", open)
	} else {
		rule("set-var(txn.instar_path) str(/) %s", open)
	}
	rule(`set-var(txn.instar_host) 'req.hdr(host),lower,regsub("[.]?(:[0-9]*)?$","")' %s`, open)
	w.writeRouteLookup(f, file)
	rule("return status 404 content-type text/plain string \"No route.\\n\" %s", unrouted)
	rule("set-var(txn.instar_preview) req.hdr(%s) %s", sdk.PreviewHeader, open)
	rule("set-var(txn.instar_to) var(txn.instar_route),concat(/preview-,txn.instar_preview),map_str(%s) if { "+
		"var(txn.instar_preview) -m found }", file)
	rule("return status 404 content-type text/plain string \"No such preview.\\n\" if { var(txn.instar_preview) -m "+
		"found } !{ var(txn.instar_preview) -m str %s } !{ var(txn.instar_to) -m found }", nextPreview)
	rule("set-var(txn.instar_tester) req.cook(%s) %s", sdk.PreviewHeader, open)
	rule("set-var(txn.instar_to) var(txn.instar_route),concat(/preview-,txn.instar_tester),map_str(%s) if { "+
		"var(txn.instar_tester) -m found }", file)
	if f.sticky {
		w.writeStickyRules(file)
	}
	rule("set-var(txn.instar_draw) rand(%d),add(%d) unless { var(txn.instar_to) -m found } || { var(txn.instar_draw) "+
		"-m found }", parts, parts)
	rule("set-var(txn.instar_to) var(txn.instar_route),concat(/,txn.instar_draw),map_beg(%s) %s", file, open)
	w.countUnserved(open)
	rule("return status 503 content-type text/plain string \"No instance.\\n\" %s", open)
}

// writeStickyRules writes the rules that use the cookies of clients instead of a draw for each request. The first
// answer to a client sets its cookie. The map says which routes are sticky, and for how long.
func (w *writer) writeStickyRules(file string) {
	rule := w.rule
	const sticky, open = "{ var(txn.instar_sticky) -m found }", "!{ var(txn.instar_to) -m found }"
	rule("set-var(txn.instar_sticky) var(txn.instar_route),concat(%s),map_str(%s) if %s", stickyKey, file, open)
	rule("set-var(txn.instar_draw) req.cook(%s) if %s %s { req.cook(%s) -m reg ^1[0-9][0-9][0-9][0-9]$ }",
		sdk.ClientCookie, sticky, open, sdk.ClientCookie)
	rule("set-var(txn.instar_new) bool(true) if %s %s !{ var(txn.instar_draw) -m found }", sticky, open)
	w.line("    http-response add-header Set-Cookie \"%s=%%[var(txn.instar_draw)]; "+
		"Max-Age=%%[var(txn.instar_sticky)]; Path=/; HttpOnly; SameSite=Lax\" if { var(txn.instar_new) -m found }",
		sdk.ClientCookie)
	// else a shared cache could give all its clients the same number
	w.line("    http-response add-header Cache-Control private if { var(txn.instar_new) -m found }")
}

// writeTCPRules writes the rules that choose the backend of a TCP connection by the map.
func (w *writer) writeTCPRules(name, route string) {
	file := filepath.Join(w.settings.Directory, MapFile)
	rule := func(format string, args ...any) { w.line("    tcp-request content "+format, args...) }
	const open = "unless { var(txn.instar_to) -m found }"
	rule("set-var(txn.instar_to) str(%s-next) if { stopping }", name)
	rule("set-var(txn.instar_draw) rand(%d),add(%d) %s", parts, parts, open)
	rule("set-var(txn.instar_to) str(%s/),concat(,txn.instar_draw),map_beg(%s) %s", route, file, open)
	rule("track-sc2 str(%s) table %s %s", route, UnservedTable, open)
	rule("sc-inc-gpc0(2) %s", open)
	rule("reject %s", open)
}
