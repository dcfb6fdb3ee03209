// Package handover passes the listening sockets and the state of one process to the next one, and connects the two
// until the older one has ended.
//
// The running process holds a lock on the state directory, and listens on a unix socket there. A new process connects
// to it (Dial). This package transports messages and sockets; the driver defines the messages.
package handover
