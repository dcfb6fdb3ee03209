package state

import (
	"cmp"
	"iter"

	"github.com/instarhq/instar/core"
)

// IsPool reports whether a service is a pool of machines. All its revisions are, or none.
func IsPool(r Reader, service string) bool {
	svc, _ := Services.Get(r, service)
	revision, _ := Revisions.Get(r, core.RevisionID(service, cmp.Or(svc.Revision, svc.Revisions)))
	return revision.Spec.NodePool
}

// IsMachine reports whether a node is a machine of a pool. It can end at any time, so nothing may be kept there.
func IsMachine(r Reader, node string) bool {
	m, _ := Members.Get(r, node)
	return m.Pool != ""
}

// MachinesOfPools yields the machines that have joined, and are not removed.
func MachinesOfPools(r Reader) iter.Seq2[string, core.Member] {
	return func(yield func(string, core.Member) bool) {
		for name, m := range Members.All(r) {
			if m.Pool != "" && m.State != core.MemberRemoved && !yield(name, m) {
				return
			}
		}
	}
}

// WithMachines returns a node, and the machines of pools that are lost with it.
func WithMachines(r Reader, node string) []string {
	nodes := []string{node}
	for name, m := range MachinesOfPools(r) {
		if m.Host == node {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// ServicesIn yields the services whose serving or desired revision asks for a pool.
func ServicesIn(r Reader, pool string) iter.Seq2[string, core.Service] {
	return func(yield func(string, core.Service) bool) {
		for name, svc := range Services.All(r) {
			active, _ := Revisions.Get(r, core.RevisionID(name, svc.Active))
			desired, _ := Revisions.Get(r, core.RevisionID(name, svc.Revision))
			asks := active.Spec.RunsIn(pool) || desired.Spec.RunsIn(pool)
			if asks && !svc.Deleting && !yield(name, svc) {
				return
			}
		}
	}
}

// RevokedCertificates yields the serial numbers of the revoked certificates of nodes, each with the name of its node.
func RevokedCertificates(r Reader) iter.Seq2[string, string] {
	return func(yield func(serial, node string) bool) {
		for name, m := range Members.All(r) {
			for _, c := range m.Certificates {
				if c.Revoked && !yield(c.Serial, name) {
					return
				}
			}
		}
		cluster, _ := Clusters.Get(r, core.ClusterObject)
		for _, c := range cluster.Revoked {
			if !yield(c.Serial, c.Node) {
				return
			}
		}
	}
}
