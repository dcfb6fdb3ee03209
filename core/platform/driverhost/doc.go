// Package driverhost finds, checks, launches and supervises driver processes, one for each configured target of a node.
// It reconnects to running ones.
//
// A Host belongs to one daemon, but its processes continue when the daemon ends, also after a crash. The next Host with
// the same state directory reconnects to them. A faulty driver makes only its own targets unhealthy: every call has a
// timeout, and no loop waits for two drivers.
//
// The clients that Compute, Traffic and Metrics return are valid for the lifetime of the Host. Calls fail with
// sdk.CodeUnavailable while the process is not available. Streams (Watch, Logs, Usage) end with the same code when the
// process ends or is replaced by a newer binary. The caller opens them again.
//
// See DESIGN.md for the files on disk and the order of steps, which matters after a crash.
package driverhost
