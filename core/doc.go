// Package core has the types of all stored objects, the interface of the replicated store, and the error codes.
//
// All other packages use these types: core/spec creates them from HCL, raftstore stores them as JSON, commands, the
// leader's loops and core/node/agent change them, and core/server returns them unchanged. The package imports only the
// standard library, has only small pure methods, and never reads a clock.
//
// # Writers
//
// Many kinds have several writers. They never overwrite each other's changes, because each write has the sequence
// number of the object that it replaces as a precondition. core/state/DESIGN.md lists the writers of each kind.
//
// # Formats
//
// Every stored type has a format number. A reader returns an error for an unknown number (CheckFormat).
package core
