// Package cluster is the membership of a node: it begins a cluster, admits machines that join, tells members each
// other's addresses, renews certificates, replaces the CA and removes members. Package core/cluster/members calls it on
// the leader. DESIGN.md has the protocols, and what follows from a crash between two steps.
package cluster
