// Package recovery matches the restored state of a cluster with the running instances. After a restore the state is older
// than the instances, which must continue to serve.
//
// Agents report the instances of their drivers, and Classify compares these with the restored state. Show returns the
// findings for operators. Approve changes the state so that it matches the running instances; then the planner works as
// always. core/feature/backup/recovery ends the recovery. DESIGN.md describes the phases and classes.
package recovery
