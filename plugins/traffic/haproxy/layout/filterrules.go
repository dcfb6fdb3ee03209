package layout

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/compressible"
	"github.com/instarhq/instar/sdk"
)

func (w *writer) writeAllow(r *Route) {
	var networks strings.Builder
	for _, network := range r.Spec.Filters.Allow {
		networks.WriteString(network.String() + "\n")
	}
	file := w.addFile(networks.String())
	if r.Spec.Protocol == sdk.ProtocolTCP {
		w.line("    tcp-request content reject unless { src -f %s }", file)
		return
	}
	w.decline(403, "This address is not allowed.", "unless { var(txn.instar_client) -m ip -f "+file+" }")
}

func (w *writer) writeRateLimit(r *Route) {
	limit := r.Spec.Filters.RateLimit
	// The first rule that has a key counts. A listener for both families has IPv4 clients in one IPv6 network.
	w.rule("track-sc1 var(txn.instar_client) table %s if { var(txn.instar_client) -m ip ::ffff:0:0/96 }", r.gateName())
	w.rule("track-sc1 var(txn.instar_client),ipmask(32,64) table %s", r.gateName())
	w.rule("track-sc1 src table %s", r.gateName())
	w.decline(429, "Too many requests.",
		fmt.Sprintf("hdr Retry-After %.0f if { sc1_gpc0_rate ge %d }", limit.Per.Seconds(), limit.Requests))
	w.rule("sc-inc-gpc0(1)")
}

func (w *writer) writeRedirects(r *Route) {
	f := r.Spec.Filters
	if f.HTTPSPort != 0 {
		w.decline(400, "Use HTTPS.", "unless { var(txn.instar_host) -m len gt 0 } { path -m beg / }")
		w.rule("deny status 308 hdr Location https://%%[var(txn.instar_host)]%s%%[pathq]",
			strings.TrimSuffix(":"+strconv.Itoa(f.HTTPSPort), ":443"))
		return
	}
	const query = `%[pathq,regsub("^[^?]*","")]`
	for _, to := range f.Redirects {
		matches := isBelow(to.Path)
		w.rule("deny status %d hdr Location '%s%s' if %s { path,url_dec -m len %d }",
			to.Status, literal(to.To), query, matches, len(to.Path))
		if to.Exact {
			continue
		}

		// Browsers read //host and /\host as another host.
		w.rule(`set-var(txn.instar_rest) '%s,regsub("^[/\\\\]+","")' if %s`, pathAfter(to.Path), matches)
		w.rule("deny status %d hdr Location '%s/%%[var(txn.instar_rest)]%s' if %s",
			to.Status, literal(strings.TrimRight(to.To, "/")), query, matches)
	}
}

func (w *writer) writeMaintenance(r *Route) {
	if r.Spec.Filters.Maintenance {
		w.rule("deny status 503 %s hdr Retry-After 60 unless { var(txn.instar_preview) -m reg ^[0-9]+$ }",
			w.page(r.Spec.Filters.MaintenancePage()))
	}
}

func (w *writer) writeBasicAuth(r *Route) {
	auth := r.Spec.Filters.BasicAuth
	if !r.HasUsers {
		w.countUnserved("")
		w.refuse(503, "Authentication is not available right now.", "if TRUE")
		return
	}
	w.decline(401, "This needs a name and a password.", fmt.Sprintf("hdr WWW-Authenticate %s unless { http_auth(%s) }",
		literal(`Basic realm="`+auth.Realm+`", charset="UTF-8"`), userList(auth)))
}

func (w *writer) writeStripPrefix(r *Route) {
	prefix := r.Spec.Filters.StripPrefix
	w.decline(400, ambiguousText, "if "+isUnclear)
	w.rule("set-header X-Forwarded-Prefix %s if %s", literal(prefix), isBelow(prefix))
	w.rule("set-var(txn.instar_rest) '%s'", pathAfter(prefix))
	w.rule("set-path /%%[var(txn.instar_rest)] if %s", isBelow(prefix))
}

// writeHeaders removes all spellings of a header, because many frameworks read X_User as X-User.
func (w *writer) writeHeaders(r *Route) {
	spellings := strings.NewReplacer("-", "[^a-z0-9]", "_", "[^a-z0-9]")
	write := func(rules string, headers map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			if rules == "http-request" && strings.EqualFold(name, "host") {
				w.rule("set-header X-Forwarded-Host %%[req.fhdr(host)]")
			}
			w.line("    %s del-header '^%s$' -m reg", rules, spellings.Replace(strings.ToLower(name)))
			if headers[name] != "" {
				w.line("    %s set-header %s %s", rules, name, literal(headers[name]))
			}
		}
	}
	write("http-request", r.Spec.Filters.RequestHeaders)
	write("http-after-response", r.Spec.Filters.ResponseHeaders)
}

func (w *writer) writeCompression(*Route) {
	w.line("    compression algo gzip")
	w.line("    compression type %s", strings.Join(compressible.Types, " "))
}

func (w *writer) writePages(r *Route) {
	pages := r.Spec.Filters.Pages
	if pages.BadGateway != "" {
		w.line("    http-error status 502 %s", w.page(pages.BadGateway))
	}
	if pages.Unavailable != "" {
		w.line("    http-error status 503 %s", w.page(pages.Unavailable))
	}
}

func (w *writer) writeSendProxy(r *Route) {
	option := "send-proxy"
	if r.Spec.Filters.ProxyProtocol == 2 {
		option = "send-proxy-v2"
	}
	w.line("    default-server %s", option)
}
