// Package services is the leader's loop over services. It runs the planner (core/decide/rollout) for a service when
// something changes, and writes the decision.
//
// Its only own state are caches, so a new leader continues from the store. Services do not wait for each other.
//
// DESIGN.md describes why planning is cheap with many instances.
package services
