// Package scaling sets the number of instances of a service by its load.
//
//   - loop.go reads the measurements of all nodes at every tick, lets core/scale decide for each service, and applies
//     the decisions that change the count. Between ticks it only adds instances.
//   - waking.go gives requests that wait for the first instance one at once.
//   - commands.go executes a decision, and begins and ends overrides.
//   - explain.go and past.go explain a decision and simulate a declaration, on any node.
//   - routes.go has the operations of the API.
//
// The loop keeps the samples of earlier ticks in memory. A new leader reads the same ones from the nodes, so it decides
// as the old one would have.
//
// The scale block of a service is stored with the service, by core/deploy/change_settings.go. core/observe/measurements
// collects the load.
package scaling
