// Package raftstore implements core.Store with hashicorp/raft: a replicated, versioned and audited object store. It
// does not depend on services.
//
// The leader stamps, checks and encodes a transaction. The transaction shares a Raft entry with others that wait at the
// same time. When the logs of a majority of the nodes have the entry on disk, package fsm applies it, and the client
// gets the receipt. The state file follows with a short delay, with record and state in one transaction, and catches up
// from the log at the next start. DESIGN.md has the reasons, and the workarounds for known problems of the libraries.
package raftstore
