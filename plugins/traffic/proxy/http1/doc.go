// Package http1 reads and writes HTTP/1.1 messages for the proxy: heads, bodies, framing. It knows
// nothing of connections or routes.
//
// It is strict where two parties could otherwise understand different messages: line ends are CR LF, a head has no
// folded lines, and a message with contradictory framing is refused (RFC 9112 sections 2 to 7). net/http accepts
// everything that this package accepts, with the same meaning; a fuzz test checks that.
package http1
