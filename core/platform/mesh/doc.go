// Package mesh connects the nodes of a cluster: one TLS listener on the cluster address, which gives each connection to
// the protocol that its ALPN names, all outgoing connections, and HTTP between nodes. It verifies the peer's
// certificate when a connection begins, and again when certificates were revoked. Handlers get the peer's name and see
// no TLS.
//
// A peer is addressed by its name. Config.Resolve gives its address at every dial, so a node that moves needs only a
// new entry there.
package mesh
