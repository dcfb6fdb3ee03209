// Package fence ends the instances of services with failover = "auto" before the leader starts them elsewhere.
//
// Each such instance has a guard (core/platform/guard), which kills it at a deadline, also without instard. To move the
// deadline, the node reads the clock as t, waits for a barrier of Raft, and looks at its view. If no failover from this
// node has begun, the deadline becomes t + core.FenceAfter. Let T be the commit of a failover's record. A renewal that
// has missed the record began before T, so the instance ends before T + FenceAfter. The leader waits longer than that.
//
// Heartbeats and leases of targets cannot replace the barrier: a leader accepts them without asking a quorum.
//
// Unlike other parts of a node, this one also runs while the state is frozen, or a restore would kill the instances.
package fence

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// renewEvery is the interval of renewals, and retryAfter the pause after one that has failed.
	renewEvery = 2 * time.Second
	retryAfter = 500 * time.Millisecond
	// askLimit limits one request to the leader, so that a dead one does not use up the time of the instances.
	askLimit = 5 * time.Second
)

// Renewer keeps the deadlines of this node's guards ahead. All exported fields are required.
type Renewer struct {
	Node    string
	State   *state.State
	Current func(context.Context) error // waits until State has everything that was committed before the call
	Guards  guard.Fences
	// HasStarted reports whether the daemon works as a whole. Until then, instances keep the time for its restart.
	HasStarted func() bool

	away sync.Mutex // serialises the changes of core.Node.Away

	mu        sync.Mutex    // guards the following fields and the leases
	confirmed time.Duration // the view has everything that was committed before this guard.SinceBoot; 0: not known
	isLeaving bool          // the store has core.Node.Away, and this process does not clear it
}

// Run renews until ctx ends.
func (n *Renewer) Run(ctx context.Context) error {
	for isFailing := false; ; {
		err := n.round(ctx)
		if err != nil && !isFailing && ctx.Err() == nil {
			n.Guards.Logger.Warn(`cannot give instances with failover = "auto" more time; if that lasts, they are killed`,
				"error", err)
		}
		isFailing = err != nil
		pause := renewEvery
		if isFailing {
			pause = retryAfter
		}
		err = retry.Pause(ctx, pulse.Within(pause))
		if err != nil {
			return err
		}
	}
}

func (n *Renewer) round(ctx context.Context) error {
	var unconfirmed error
	if len(n.leases()) > 0 {
		unconfirmed = n.Confirm(ctx)
	}
	err := errors.Join(unconfirmed, n.renew(ctx)) // without a quorum it still replaces dead guards
	if err != nil {
		return err
	}
	return n.clearAway(ctx)
}

func (n *Renewer) leases() []guard.Fence {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.Guards.All()
}

// Confirm asks a quorum. The deadlines of later calls count from this one.
func (n *Renewer) Confirm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	began := guard.SinceBoot()
	err := n.Current(ctx)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.confirmed = max(n.confirmed, began)
	return nil
}

// Deadline returns until when the instances of a service may run, as of the last Confirm. It returns false if they
// get no more time.
func (n *Renewer) Deadline(service string) (time.Duration, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.deadline(service)
}

func (n *Renewer) deadline(service string) (time.Duration, bool) {
	view := n.State.View() // not older than n.confirmed
	g, hasCopies := state.ReplicatedOf(view, service)
	isLost := state.IsFencing(view, service, n.Node) || hasCopies && g.Node != n.Node
	switch {
	case n.confirmed == 0, isLost && !state.IsFrozen(view):
		return 0, false
	case n.isLeaving:
		return n.confirmed + core.FenceAfterAway, true
	}
	return n.confirmed + core.FenceAfter, true
}

// renew moves all deadlines that may move, and removes the leases that are not needed.
func (n *Renewer) renew(ctx context.Context) (err error) {
	isBack := n.HasStarted() && state.WhyUnavailable(n.State.View(), n.Node, core.NodeUnreachable) == ""
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.Guards.All() {
		view := n.State.View()
		g, _ := state.ReplicatedOf(view, f.Service)
		status, isReported := state.InstanceStatuses.Get(view, f.Name)
		next, mayRun := n.deadline(f.Service)
		switch isEmpty := f.IsEmpty(); {
		case isEmpty && isReported && !status.Phase.Over(): // the agent may still ask HasKilled
		case isEmpty, mayRun && !g.IsAuto() && !status.Guarded:
			err = errors.Join(err, n.Guards.Release(f.Name))
		default:
			if mayRun && !f.HasExpired() && (next > f.Deadline || isBack) {
				f.Deadline = next
			}
			err = errors.Join(err, n.Guards.Set(ctx, &f))
		}
	}
	return err
}

// Arm gives an instance its guard. The deadline must come from Deadline.
func (n *Renewer) Arm(ctx context.Context, inst *core.Instance, cgroup string, deadline time.Duration) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.Guards.Set(ctx, &guard.Fence{Name: inst.ID, Service: inst.Service, Cgroup: cgroup, Deadline: deadline})
}

// IsArmed reports whether an instance has a lease for the group with its processes.
func (n *Renewer) IsArmed(instance string) bool {
	return slices.ContainsFunc(n.leases(), func(f guard.Fence) bool { return f.Name == instance && !f.IsEmpty() })
}

// HasKilled reports whether the deadline of an instance has passed.
func (n *Renewer) HasKilled(instance string) bool {
	return slices.ContainsFunc(n.leases(), func(f guard.Fence) bool { return f.Name == instance && f.HasExpired() })
}

// Leave asks for time before an orderly exit: it tells the leader, and then renews once for core.FenceAfterAway.
func (n *Renewer) Leave(ctx context.Context) error {
	if !slices.ContainsFunc(n.leases(), func(f guard.Fence) bool { return !f.IsEmpty() }) {
		return nil
	}
	n.away.Lock()
	defer n.away.Unlock()
	err := n.setAway(ctx, time.Now().UTC().Round(0))
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.isLeaving = true // the view has Away, and so every failover that began without it
	n.mu.Unlock()
	return n.renew(ctx)
}

// clearAway withdraws the request of the previous daemon when no instance has more than the usual time.
func (n *Renewer) clearAway(ctx context.Context) error {
	n.away.Lock()
	defer n.away.Unlock()
	node, _ := state.Nodes.Get(n.State.View(), n.Node)
	isLong := func(f guard.Fence) bool { return f.Deadline > guard.SinceBoot()+core.FenceAfter }
	if node.Away.IsZero() || n.isLeaving || slices.ContainsFunc(n.leases(), isLong) {
		return nil
	}
	return n.setAway(ctx, time.Time{})
}

func (n *Renewer) setAway(ctx context.Context, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	meta := core.Meta{Principal: "agent:" + n.Node, Verb: string(core.VerbAgentReport), Origin: n.Node}
	_, err := n.State.Update(ctx, meta, func(tx *state.Tx) error {
		node, err := state.Nodes.Find(tx, n.Node)
		if err == nil {
			node.Away = since
			state.Nodes.Put(tx, n.Node, node)
		}
		return err
	})
	return err
}
