// Package collect fills a node's measure.History from its drivers. It answers queries for the whole cluster by querying
// the other nodes.
package collect
