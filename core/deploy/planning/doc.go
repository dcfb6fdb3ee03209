// Package planning connects the planner (core/decide/rollout) with the store: it reads the planner's input, and writes
// its decisions into a transaction. Both the leader's loop over services and the commands of operators use it, so a
// command and the planner's next step are one transaction.
package planning
