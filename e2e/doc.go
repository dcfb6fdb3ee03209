// Package e2e tests the real binaries: the daemon with its driver processes, real programs, and clients that
// continuously send requests.
//
// A folder here is a suite, whose package comment names its subject, unless it is one of these:
//
//   - lib: the libraries of tests. Its harness has what the suites share, and its lab makes hosts out of namespaces
//   - apps: the programs that tests deploy, and a driver for tests
//   - tools: a linter, and the display of `make test`
//   - soak: the marks of long tests, and their runner
//   - bench, chaos, demo and simulate: the programs behind the targets of make with these names
//
// TestI1 to TestI10 test the invariants of ARCHITECTURE.md. Package load checks the responses, and package judge the
// audit log. Each instance reports its start (see announce), so the tests know which processes really ran.
package e2e
