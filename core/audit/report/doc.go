// Package report creates compliance reports from the audit log, and verifies them without a cluster. DESIGN.md
// describes how they are proven.
package report
