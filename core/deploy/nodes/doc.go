// Package nodes has the commands that drain nodes, and the leader's loop for nodes. The loop writes node_status when a
// node stops or starts to answer, and gives the leases of shared targets to nodes that can use them.
// core/platform/heartbeat/DESIGN.md has the rules.
//
// Of an instance the loop changes only the node, and only on a shared target. Only changes are written, and
// simultaneous ones are one record. Instances do not store the state of their node, so a change of a node writes no
// instance.
package nodes
