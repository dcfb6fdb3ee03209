// Package kit is the parent of small packages with code that most drivers need. A driver can use each one alone. They
// depend only on package sdk, each other, the standard library and golang.org/x/sys; those for images also on the
// libraries of OCI.
//
//	shell     for compute drivers: binds the process to a target, and ends the calls at Close
//	durable   writes files that survive a crash, and explains errors of full disks
//	calls     running calls, which end when the driver is closed
//	statedir  the state directory: lock, format, cluster generation, destroyed ids
//	keyed     one lock for each instance or route
//	retry     pauses that end with their context, and back-off
//	silence   ends the wait for a server that has stopped answering, but not for a slow one
//	english   plurals and lists in messages
//	watch     Probe and Watch for any number of callers, with polling, events, or both
//	inmemory  files that must not be written to a disk, such as secrets
//	nodefile  opens files of the node that a user has named, if that user may read them
//	registry  a client of image registries: tokens, retries, limits, pages and errors
//	blobs     stores container images without an engine, and exports them
//	routing   for traffic drivers: generations of routes, shared listeners, the route of a request
package kit
