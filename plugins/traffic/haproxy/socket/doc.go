// Package socket is a client of HAProxy's master socket. It lists the worker processes, sends runtime commands to any
// of them, old ones included, and parses the answers.
package socket
