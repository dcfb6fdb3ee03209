// Package auditlog lets others read the audit log: searches, proofs, exports and compliance reports (routes.go,
// search.go), and streams to other systems (commands.go, loop.go). Each stream has its own worker, so a slow or
// unreachable receiver does not delay the others. Package receiver speaks the protocols of those systems.
//
// The store keeps the log itself. core/audit has the formats and their offline verification, core/audit/report builds
// reports, and core/state/notice describes records in sentences.
package auditlog
