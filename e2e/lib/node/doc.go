// Package node builds the binaries of instar, and runs a real instard for tests, demos and benchmarks. It starts,
// kills and restarts the process, waits until it responds, and cleans up.
package node
