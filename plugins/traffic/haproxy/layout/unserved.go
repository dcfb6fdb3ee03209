package layout

import "strings"

// UnservedTable is the name of the table that counts the requests that HAProxy fails without choosing a server. Its
// keys are the names of routes.
const UnservedTable = "instar-unserved"

func (w *writer) writeUnservedTable() {
	w.line("\nbackend %s from instar-http", UnservedTable)
	w.line("    stick-table type string len 96 size 1m store gpc0")
}

// countUnserved writes the rules that count an HTTP request in UnservedTable. The condition may be empty.
func (w *writer) countUnserved(condition string) {
	w.rule("track-sc2 var(txn.instar_route) table %s", strings.TrimSpace(UnservedTable+" "+condition))
	w.rule("%s", strings.TrimSpace("sc-inc-gpc0(2) "+condition))
}
