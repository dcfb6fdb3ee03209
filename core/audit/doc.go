// Package audit defines the format of instar's log. It encodes transactions as records, builds a Merkle tree (RFC 6962)
// over them, signs tree heads, and verifies all of that without the cluster.
//
// It uses neither network nor disk: its callers pass in bytes, tree nodes and readers. DESIGN.md explains what is
// signed, and what a verification proves.
package audit
