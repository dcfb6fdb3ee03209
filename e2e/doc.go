// Package e2e tests the real binaries: the daemon with its driver processes, real programs, and clients that
// continuously send requests.
//
// File names begin with the subject of their tests; harness_*_test.go has common code. TestI1 to TestI10 test the
// invariants of ARCHITECTURE.md. Package load checks the responses, and package judge the audit log. Each instance
// reports its start (see announce), so the tests know which processes really ran.
//
// The other packages: demo is `make demo`, lab makes hosts out of network namespaces, host boots Debian with systemd on
// them, chaos injects faults, rush triples the load and lowers it again, bench measures, console drives a browser, and
// imports checks the rules of the tree. need, soak, progress and generated serve all tests.
package e2e
