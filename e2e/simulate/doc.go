// Package simulate is a random operator. It types commands at the real binaries, causes faults, and judges what
// customers see. CONTRIBUTING.md says how to run it.
//
// A run is many short histories, each on a new cluster. A history is drawn from its seed before it runs (draw.go,
// operations.go), and a refused command is a valid step. So any line can be deleted, which is all that shrinking needs.
// The seed fixes the commands, but not their timing.
//
// The judge has no model of instar (judge.go). For each service it keeps which versions, secrets and data are allowed.
// Exit code 0 narrows them to what was asked for, and any other end allows the old and the new. It checks that after
// each step. In the end all faults are healed, and the cluster must come to rest (rest.go).
package simulate
