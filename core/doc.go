// Package core has the types of all stored objects, the interface of the replicated store, and the error codes.
//
// All other packages use these types: core/spec creates them from HCL, raftstore stores them as JSON, core/daemon/leader and
// core/node/agent change them, and core/server returns them unchanged. The package imports only the standard library, has only
// small pure methods, and never reads a clock.
//
// # Ownership
//
// Each stored kind has one writer, so two loops never overwrite each other's changes:
//
//	service, revision, config   commands of operators (core/deploy, on the leader)
//	secret, secret_value        the same; the keys of the values are not in the store: core/cluster/secrets
//	rollout, route, instance    core/deploy/services: desired state
//	instance_status             the agent of the instance's node: observed state
//	route_status, check         the agent of each traffic node: observed state
//	node, driver                the agent of that node
//	finding                     the agent of that node, while the cluster observes after a restore
//	cluster, member, join_token core/cluster, on the leader
//	node_status, lease          core/deploy/nodes
//	verdict                     core/deploy/analyses
//	token                       commands of operators
//	recovery                    core/feature/backup/recovery
//	environment                 commands of operators; core/deploy/environments removes copies
//	checkpoint, schedule        commands of operators; schedule.last core/feature/backup
//
// # Formats
//
// Every stored type has a format number. A reader returns an error for an unknown number (CheckFormat).
package core
