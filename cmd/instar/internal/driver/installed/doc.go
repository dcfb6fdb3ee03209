// Package installed installs, lists and removes the driver binaries of this machine, together with their entries in the
// lock file. It needs no daemon; the caller passes what the daemon knows as a Use. See DESIGN.md.
package installed
