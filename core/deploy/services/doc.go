// Package services is the leader's loop over services. It runs the planner (core/decide/rollout) for a service when something
// changes, and writes the decision.
//
// The Controller reads all kinds of objects, and writes service, rollout, route and instance. It deletes these with
// their statuses and checks. Its only own state are caches, so the Controller of a new leader continues from the store.
// Services do not wait for each other.
//
// DESIGN.md describes why planning is cheap with many instances.
package services
