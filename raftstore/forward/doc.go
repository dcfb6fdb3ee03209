// Package forward sends requests of a node's store to other nodes: transactions and read-index requests to the leader,
// and requests for the progress and the log of members.
//
// It implements the protocol instar-propose/1. Other packages open, accept and authenticate the connections. A
// connection carries many concurrent requests. Requests that arrive during a write are sent together in the next one.
//
//	frame    = length (4 bytes, big-endian, of what follows) kind (1) id (8) payload
//	propose  = milliseconds until the deadline (4; 0: none) record (core/audit)
//	index    = milliseconds until the deadline (4; 0: none)
//	progress, ping = nothing
//	compare  = core.TreeHead as JSON
//	records  = first (8) last (8)
//
// A response has the id of its request, and a kind that determines its payload. If a connection breaks, the outcome of
// a sent request is unknown (CodeTimeout). An unsent one is CodeUnavailable.
package forward
