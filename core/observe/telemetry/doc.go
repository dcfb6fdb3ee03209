// Package telemetry exports Prometheus metrics of Raft, the store, services, rollouts, routes, drivers and the API.
// docs/operation/observability.md lists them.
//
// There are three kinds of metrics:
//
//   - Metrics of the node itself (Raft, store, drivers, API) are exported by every node.
//   - Metrics of the cluster's state (services, instances, routes, nodes, snapshots) are exported by the leader only.
//     So a sum over all nodes is right, and a follower that lags behind does not contradict the leader.
//   - Counters of finished rollouts and failed snapshots are increased by the node that leads at that moment, and
//     exported by every node. So a sum over all nodes is right here, too.
//
// Labels have few values: names that operators choose (services, routes, nodes, targets, schedules), and fixed sets
// (phases, codes, methods, operations). The ids of instances, rollouts and revisions are never labels.
package telemetry

//go:generate go test -run TestMetricsAreDocumented . -update
