// Package policies declares policies and their exceptions, and reports the running services that violate them. It never
// changes a running service.
//
//   - commands.go and plan.go declare and delete policies and exceptions.
//   - replay.go reads the log: the past changes that a policy would have refused, and the versions of a policy.
//   - loop.go writes and deletes violations. It also deletes the exceptions and the decisions about vulnerabilities
//     that have expired, because both suspend a policy.
//   - routes.go has the operations of the API.
//
// The engine enforces policies on every change, in core/deploy/admission/policies.go. core/deploy/compliance evaluates
// them for a state, and core/policy has the rules and the expressions. DESIGN.md lists the stored objects.
package policies
