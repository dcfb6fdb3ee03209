// Package guard freezes the processes of a control group, and ensures that they do not stay frozen.
//
// Each freeze has a lease: a file with the group, the id of the boot, and a deadline. The process that freezes keeps
// the deadline some seconds ahead. The guard is a detached process that reads the lease.
//
//   - If the freezing process ends, or hangs past the deadline, the guard thaws the group.
//   - If the guard ends, the freezing process thaws the group.
//   - If both end, the lease stays, and ThawAll thaws the group at the next start.
//
// A fence is a lease whose guard kills the group at the deadline. That guard outlives the process that has started it.
package guard
