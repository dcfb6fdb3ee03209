// Package recovery matches the restored state of a cluster with the running instances, which must continue to serve.
//
// Show returns the findings of the agents for operators. Approve changes the state so that it matches them, and ends
// the freeze. The loop approves if the operator asked for that at the restore, and ends the recovery when all routes
// are in effect. DESIGN.md describes the phases and classes.
package recovery
