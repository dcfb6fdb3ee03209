package layout

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// guardLines returns the lines of a listener's map of guarded paths for one route. With this map, the frontend applies
// the rules of routing.Guards. A key is
//
//	host/HOST/          the host has a guarded route
//	exact/HOST/PATH/    the loose path of a guarded route, by its path
//	loose/HOST/PATH/    the same, by its loose path
func guardLines(r sdk.Route) string {
	m, isHTTP := MatchOf(r)
	if !isHTTP || !r.Filters.IsGuarded() {
		return ""
	}
	return fmt.Sprintf("host/%[1]s/ 1\nexact/%[1]s%[2]s/ %[3]s/\nloose/%[1]s%[3]s/ %[3]s/\n",
		cmp.Or(m.Host, "*"), m.Path, routing.LoosePath(m.Path))
}

const (
	isOpen        = "!{ var(txn.instar_to) -m found }"
	isUnrouted    = isOpen + " !{ var(txn.instar_route) -m found }"
	isUnclear     = "{ path,lower -m reg '" + routing.UnclearPath + "' }"
	ambiguousText = "The host or the path is ambiguous."
)

// writeRouteLookup writes the rules that find the route of a request in the map: by its host, by the wildcard of that,
// and for any host.
func (w *writer) writeRouteLookup(f frontend, file string) {
	hosts := []string{"concat(,txn.instar_host)"}
	if f.wildcards {
		w.rule(`set-var(txn.instar_wild) 'var(txn.instar_host),regsub("^[^.]+[.]","*.")'`)
		hosts = append(hosts, "concat(,txn.instar_wild)")
	}
	if f.guards != "" {
		w.writeLoosePath()
	}
	for _, host := range append(hosts, "concat(*)") {
		if f.guards != "" {
			w.writeGuard(w.addFile(f.guards), host)
		}
		w.rule("set-var(txn.instar_route) str(@%s/),%s,concat(,txn.instar_path),map_beg(%s) if %s",
			f.address, host, file, isUnrouted)
	}
}

// writeLoosePath writes the rules that refuse odd hosts, and compute routing.LoosePath with a final slash.
func (w *writer) writeLoosePath() {
	w.refuse(400, ambiguousText, "if { req.fhdr_cnt(host) gt 1 } || { req.fhdr(host) -m found } "+
		"!{ req.fhdr(host),lower -m reg '"+routing.PlainAuthority+"' }")
	w.rule("set-var(txn.instar_loose) '%s'", strings.Join([]string{
		"path,lower",
		`regsub("%25([0-9a-f]{2})","%\1",g)`, // a second url_dec would fail at a literal %
		"url_dec,lower,concat(/)",
		`regsub("[\\\\]","/",g)`,
		`regsub(";[^/]*","",g)`,
		`regsub("[.[:space:]/]*/","/",g)`,
	}, ","))
}

// writeGuard writes the rules that refuse other spellings of the guarded paths of a host.
func (w *writer) writeGuard(file, host string) {
	w.refuse(400, ambiguousText,
		fmt.Sprintf("if %s { str(host/),%s,concat(/),map_beg(%s) -m found } %s", isOpen, host, file, isUnclear))
	w.rule("set-var(txn.instar_guard) str(exact/),%s,concat(,txn.instar_path),map_beg(%s,-) if %s",
		host, file, isUnrouted)
	w.refuse(400, ambiguousText, fmt.Sprintf(
		"if %s !{ str(loose/),%s,concat(,txn.instar_loose),map_beg(%s,-),strcmp(txn.instar_guard) eq 0 }",
		isUnrouted, host, file))
}
