package raftstore

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/forward"
)

// Member is a member of the Raft cluster, as far as this node knows.
type Member struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	Leader  bool   `json:"leader,omitempty"`
	// Progress is the member's own report; nil: it has not answered, and Error has the reason.
	Progress *forward.Progress `json:"progress,omitempty"`
	Error    string            `json:"error,omitempty"`
	// Lag is the number of entries by which the member's log is behind this node's.
	Lag uint64 `json:"lag"`
	// Stuck is the time since when the member has been behind without receiving anything, according to earlier calls on
	// this node. More than 15 s on the leader mean a problem that does not end by itself.
	Stuck time.Duration `json:"stuck,omitempty"`
}

// progressPatience is the time for which Members waits for the members. It asks all at the same time.
const progressPatience = time.Second

// Members returns the members with their progress, which it requests from all of them. It works on every node, but only
// the leader has the latest membership.
func (s *Store) Members(ctx context.Context) ([]Member, error) {
	servers, err := s.servers()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, progressPatience)
	defer cancel()
	members := make([]Member, len(servers))
	leader := s.Leader()
	var all sync.WaitGroup
	for i, server := range servers {
		members[i] = Member{
			Name: string(server.ID), Address: string(server.Address),
			Voter: server.Suffrage == raft.Voter, Leader: string(server.ID) == leader,
		}
		all.Go(func() { s.ask(ctx, &members[i]) })
	}
	all.Wait()
	last := s.raft.LastIndex()
	for i := range members {
		if p := members[i].Progress; p != nil && p.LogLast < last {
			members[i].Lag = last - p.LogLast
		}
		members[i].Stuck = s.laggards.look(&members[i], time.Now())
	}
	return members, nil
}

func (s *Store) ask(ctx context.Context, m *Member) {
	var p forward.Progress
	var err error
	switch {
	case m.Name == s.config.Node:
		p = s.Progress()
	case s.config.Forward == nil:
		err = errors.New("this node cannot ask others")
	default:
		p, err = s.config.Forward.Progress(ctx, forward.Peer{Node: m.Name, Address: m.Address})
	}
	if err != nil {
		m.Error = err.Error()
		return
	}
	m.Progress = &p
}

// servers returns the members in Raft's latest configuration.
func (s *Store) servers() ([]raft.Server, error) {
	future := s.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, core.Errorf(core.CodeUnavailable, "read the members: %w", err)
	}
	return future.Configuration().Servers, nil
}

func (s *Store) server(node string) (server raft.Server, voters int, ok bool, err error) {
	servers, err := s.servers()
	for _, candidate := range servers {
		if candidate.Suffrage == raft.Voter {
			voters++
		}
		if string(candidate.ID) == node {
			server, ok = candidate, true
		}
	}
	return server, voters, ok, err
}

// Changes of the membership. The leader makes them (CodeNotLeader on other nodes), one at a time, and they are
// committed like other entries. Each can be repeated without an effect.

// AddNonvoter adds a member without a vote, which gets the complete state. For an existing member, it changes the
// address.
func (s *Store) AddNonvoter(ctx context.Context, node, address string) error {
	server, _, ok, err := s.server(node)
	if err != nil || ok && string(server.Address) == address {
		return err
	}
	return s.change(ctx, "add", node, func(previous uint64, timeout time.Duration) raft.IndexFuture {
		return s.raft.AddNonvoter(raft.ServerID(node), raft.ServerAddress(address), previous, timeout)
	})
}

// Promote makes a member a voter. The member should be up to date (Member.Lag), because otherwise the cluster may need
// its vote before it can give one.
func (s *Store) Promote(ctx context.Context, node string) error {
	server, _, err := s.member(node)
	if err != nil || server.Suffrage == raft.Voter {
		return err
	}
	return s.change(ctx, "promote", node, func(previous uint64, timeout time.Duration) raft.IndexFuture {
		return s.raft.AddVoter(server.ID, server.Address, previous, timeout)
	})
}

// Demote makes a voter a member without a vote. CodeConflict for the last voter, and for the leader, which must hand
// over first.
func (s *Store) Demote(ctx context.Context, node string) error {
	server, voters, err := s.member(node)
	if err != nil || server.Suffrage != raft.Voter {
		return err
	}
	if err := s.mayGo(node, voters); err != nil {
		return err
	}
	return s.change(ctx, "demote", node, func(previous uint64, timeout time.Duration) raft.IndexFuture {
		return s.raft.DemoteVoter(server.ID, previous, timeout)
	})
}

// Remove removes a member. CodeConflict for the last voter, and for the leader, which must hand over first. The caller
// must check that the remaining voters work.
func (s *Store) Remove(ctx context.Context, node string) error {
	server, voters, ok, err := s.server(node)
	if err != nil || !ok {
		return err
	}
	if server.Suffrage == raft.Voter {
		if err := s.mayGo(node, voters); err != nil {
			return err
		}
	}
	return s.change(ctx, "remove", node, func(previous uint64, timeout time.Duration) raft.IndexFuture {
		return s.raft.RemoveServer(server.ID, previous, timeout)
	})
}

// SetAddress changes the address of a member.
func (s *Store) SetAddress(ctx context.Context, node, address string) error {
	server, _, err := s.member(node)
	if err != nil || string(server.Address) == address {
		return err
	}
	return s.change(ctx, "move", node, func(previous uint64, timeout time.Duration) raft.IndexFuture {
		if server.Suffrage == raft.Voter {
			return s.raft.AddVoter(server.ID, raft.ServerAddress(address), previous, timeout)
		}
		return s.raft.AddNonvoter(server.ID, raft.ServerAddress(address), previous, timeout)
	})
}

func (s *Store) member(node string) (server raft.Server, voters int, err error) {
	server, voters, ok, err := s.server(node)
	if err == nil && !ok {
		err = core.Errorf(core.CodeNotFound, "node %q is not a member of the cluster", node)
	}
	return server, voters, err
}

func (s *Store) mayGo(node string, voters int) error {
	switch {
	case voters == 1:
		return core.Errorf(core.CodeConflict, "node %q is the only voter", node).
			WithHint("add and promote another one first")
	case node == s.config.Node:
		return core.Errorf(core.CodeConflict, "node %q is the leader", node).WithHint("hand leadership over first")
	}
	return nil
}

// changePatience is the timeout for starting a change. The previous one must be committed first.
const changePatience = 10 * time.Second

// change applies one change to the configuration that this leader has applied. If the configuration has changed in the
// meantime, the change is refused and can be repeated.
func (s *Store) change(
	ctx context.Context, what, node string, begin func(previous uint64, timeout time.Duration) raft.IndexFuture,
) error {
	if !s.IsLeader() {
		return s.notLeader()
	}
	timeout := changePatience
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(deadline), time.Millisecond))
	}
	future := begin(s.machine.Position().ConfigIndex, timeout)
	ended := make(chan error, 1)
	go func() { ended <- s.awaitRaft(future) }()
	var err error
	select {
	case err = <-ended:
	case <-ctx.Done():
		return core.Errorf(core.CodeTimeout, "%s member %q: it is not known whether it was done: %w", what, node, ctx.Err())
	}
	switch {
	case err == nil:
		s.config.Logger.Info("membership changed", "change", what, "node", node)
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return s.notLeader()
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return core.Errorf(core.CodeTimeout, "%s member %q: it is not known whether it was done: %w", what, node, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return core.Errorf(core.CodeUnavailable, "%s member %q: the change before this one has not committed yet: %w",
			what, node, err)
	}
	return core.Errorf(core.CodeConflict, "%s member %q: %w", what, node, err)
}

// Servers returns the members in Raft's latest configuration, without a request to other nodes.
func (s *Store) Servers() ([]Member, error) {
	servers, err := s.servers()
	if err != nil {
		return nil, err
	}
	leader := s.Leader()
	members := make([]Member, len(servers))
	for i, server := range servers {
		members[i] = Member{
			Name: string(server.ID), Address: string(server.Address),
			Voter: server.Suffrage == raft.Voter, Leader: string(server.ID) == leader,
		}
	}
	return members, nil
}
