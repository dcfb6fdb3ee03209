// Package query sends queries to the metrics targets of a cluster, on any node.
//
// Only some nodes have the samples, and a restarted node has fewer of them. So a query goes to all healthy targets at
// the same time, and the best answer counts.
package query
