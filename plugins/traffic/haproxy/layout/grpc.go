package layout

// GRPCTable is the name of the table that counts failed gRPC calls, by GRPCKey. Its entries do not expire, so they grow
// like the other counters of a worker.
const GRPCTable = "instar-grpc"

// GRPCKey is the key of a server in GRPCTable.
func GRPCKey(backend, server string) string { return backend + "/" + server }

// writeGRPCTable writes the section of GRPCTable. HAProxy allocates an entry at the first failure of a server.
func (w *writer) writeGRPCTable() {
	w.line("\nbackend %s from instar-http", GRPCTable)
	w.line("    stick-table type string len 96 size 1m store gpc0")
}

// writeGRPCErrors writes the rules that count the answers whose head has a gRPC status that blames the server. Such a
// call has failed before its first message. Rules cannot read the status of other calls, which is in the trailer.
func (w *writer) writeGRPCErrors() {
	// UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS. HAProxy counts 5xx itself.
	w.line("    http-response set-var(txn.instar_failed) srv_name if { res.hdr(grpc-status) -m str 2 4 12 13 14 15 } " +
		"{ status lt 500 }")
	const failed = "if { var(txn.instar_failed) -m found }"
	w.line("    http-response track-sc1 be_name,concat(/,txn.instar_failed) table %s %s", GRPCTable, failed)
	w.line("    http-response sc-inc-gpc0(1) %s", failed)
}
