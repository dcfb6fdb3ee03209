// Package fsm applies committed log entries to a state, deterministically. First it applies them in memory. Soon after
// that it writes them to a bbolt file, many at once, in transactions that have both the records and their effects.
// Reads see memory and file as one state. ../DESIGN.md describes this under "The state file".
//
// The package does not depend on Raft, except that entries have an index and a term. It uses no network, no random
// numbers, and no clock, except for a timer that determines when the file is written. It does not use the order of Go
// maps. Two machines with the same entries have the same content, whatever the batches are.
package fsm
