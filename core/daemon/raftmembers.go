package daemon

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/raftstore"
)

// raftMembers provides the store's Raft configuration to package cluster. In Raft, the address of a node is its name.
type raftMembers struct{ *raftstore.Store }

// Servers implements cluster.Raft.
func (r raftMembers) Servers() ([]cluster.Server, error) {
	servers, err := r.Store.Servers()
	out := make([]cluster.Server, len(servers))
	for i, s := range servers {
		out[i] = cluster.Server{Node: s.Name, Voter: s.Voter}
	}
	return out, err
}

// AddNonvoter implements cluster.Raft.
func (r raftMembers) AddNonvoter(ctx context.Context, node string) error {
	return r.Store.AddNonvoter(ctx, node, node)
}

// AddVoter implements cluster.Raft.
func (r raftMembers) AddVoter(ctx context.Context, node string) error { return r.Promote(ctx, node) }

// Replica implements cluster.Raft.
func (r raftMembers) Replica() core.Replica {
	stats := r.Stats()
	return core.Replica{Origin: r.Origin(), State: stats.State, Term: stats.Term, Leader: stats.Leader, Seq: stats.Seq}
}

// voters returns the nodes that vote, according to Raft's configuration.
func (d *Daemon) voters() (names []string, err error) {
	servers, err := d.store.Servers()
	for i := range servers {
		if servers[i].Voter {
			names = append(names, servers[i].Name)
		}
	}
	return names, err
}
