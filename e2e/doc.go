// Package e2e tests the real binaries: the daemon with its driver processes, real programs, and clients that
// continuously send requests.
//
// Each subject has a package, and harness has their common code:
//
//   - access: the client, signing in, secrets, policies, vulnerabilities and the audit log
//   - backups: backups, snapshots of the state, and restores
//   - cluster: members that fail, drain, shut down, or get patches and upgrades
//   - drivers: the compute drivers, drift, artifacts and uploads
//   - environments: environments, and links and names between services
//   - guides: what the manual shows: installation, the tour, examples, Compose, and writing a driver
//   - rollouts: rollouts, the invariants, placement, scaling, tasks and status
//   - routes: routes, certificates, floating addresses, HAProxy and firewalls
//   - volumes: single writers, and snapshots, moves, copies and failover of volumes
//
// TestI1 to TestI10 test the invariants of ARCHITECTURE.md. Package load checks the responses, and package judge the
// audit log. Each instance reports its start (see announce), so the tests know which processes really ran.
//
// The other packages: demo is `make demo`, lab makes hosts out of network namespaces, host boots Debian with systemd on
// them, chaos injects faults, rush triples the load and lowers it again, bench measures, console drives a browser, and
// imports checks the rules of the tree.
// need, soak, progress and generated serve all tests; conditions is a linter.
package e2e
