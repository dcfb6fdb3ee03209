// Package sdk has the contracts that a driver for instar implements: the interfaces of the three kinds of drivers,
// their types, and typed errors.
//
// A driver is a separate program. It implements Compute, Traffic or Metrics and calls serve.Run. instard finds the
// program in a plugin directory, compares it with its lock file, starts one process for each configured target, and
// calls it over gRPC on a unix socket. The processes continue when instard restarts or crashes; instard then connects
// to them again.
//
// Rules for every driver:
//
//   - A cancelled context ends the call soon. Nothing may be left half done.
//   - Create errors with this package's constructors (NotFound, Conflict, Unavailable, InvalidConfig,
//     Unsupported). Any other error counts as internal.
//   - All methods are safe for concurrent use.
//   - State that must survive the process belongs into the backend or into ConfigureRequest.StateDir, written
//     by write, fsync, rename.
//   - Log with serve.Logger. Standard error goes to a file; standard output belongs to the protocol.
//
// Package sdktest has the conformance suites that a driver must pass.
package sdk
