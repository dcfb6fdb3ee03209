// Package relay lets the data planes of a node reach instances that listen on the loopback interface of another
// node. It tells the relay driver (plugins/traffic/relay) which instances those are, and the agent at which address
// of its own node each of them is reached.
//
// Nodes of one machine share the loopback interface, and need no relay between them.
package relay
