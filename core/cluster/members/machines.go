package members

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// forgetAfter is how long a removed machine stays a member. Meanwhile, the other loops clean up after it.
	forgetAfter = 45 * time.Second
	// maxRevoked limits Cluster.Revoked, which must fit into one object. Further machines stay as removed members until
	// their certificates have expired, like other nodes.
	maxRevoked = 2000
)

// MachinesLoop returns the loop that keeps the membership of a pool's machine in step with its instance. A machine is
// drained, then destroyed by the planner, then removed, and at last forgotten.
func MachinesLoop(config Config) loop.Loop {
	return loop.Loop{
		Name: "machines",
		Watches: []core.Kind{
			core.KindInstance, core.KindInstanceStatus, core.KindMember, core.KindNodeStatus, core.KindJoinToken,
		},
		Writes: []core.Kind{core.KindMember, core.KindJoinToken, core.KindCluster, core.KindNodeSettings},
		Every:  time.Minute,
		Retry:  retry.Backoff{First: time.Second, Most: time.Minute},
		Start:  func(*loop.Term) loop.Reconciler { return machines{config} },
	}
}

type machines struct{ Config }

// Round takes the next step for each machine.
func (c machines) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	view, now := c.State.View(), c.Now().UTC().Round(0)
	var next time.Time
	for name, m := range state.Members.All(view) {
		if m.Pool == "" {
			continue
		}
		if err := c.advance(ctx, name, now); err != nil {
			return 0, err
		}
		if m.State == core.MemberRemoved && canForget(view, &m) {
			next = now.Add(forgetAfter / 3)
		}
	}
	return loop.Until(next, now), c.deleteTokens(ctx, view)
}

// advance writes the next step of one machine, if it has one.
func (c machines) advance(ctx context.Context, name string, now time.Time) error {
	_, err := c.State.Update(ctx, core.VerbNodeDrain.By(loop.Principal, ""), func(tx *state.Tx) error {
		m, _ := state.Members.Get(tx, name)
		inst, hasInstance := state.Instances.Get(tx, name)
		isWanted := hasInstance && inst.Desired == core.DesiredRun
		isOwnDrain := m.Drain != nil && m.Drain.Purpose == core.DrainForPool

		switch {
		case m.State == core.MemberRemoved:
			if now.Sub(m.Since).Abs() >= forgetAfter && canForget(tx, &m) {
				forget(tx, &m)
			}
			return nil
		case m.State != core.MemberActive:
			return nil
		case hasEnded(tx, &m):
			m.State, m.Since = core.MemberLeaving, now
			m.Reason = "its machine of the pool " + m.Pool + " has ended"
			tx.Describe(core.VerbClusterRemove, m.Reason)
		case !isWanted && !isOwnDrain:
			m.Drain = &core.Drain{Since: now, By: loop.Principal, Reason: inst.Reason, Purpose: core.DrainForPool}
			tx.Describe(core.VerbNodeDrain, "its machine ends")
		case isWanted && isOwnDrain: // a rollback has taken the machine back
			m.Drain = nil
			tx.Describe(core.VerbNodeUndrain, "its machine stays")
		default:
			return nil
		}
		state.Members.Put(tx, name, m)
		return nil
	})
	return err
}

// hasEnded reports whether a machine may be removed from the cluster. The removal lets the services that must run once
// start elsewhere, so silence is not enough: a machine that is cut off may still run them.
func hasEnded(r state.Reader, m *core.Member) bool {
	if state.Instances.Seq(r, m.Name) != 0 {
		status, _ := state.InstanceStatuses.Get(r, m.Name)
		return status.Phase == core.InstanceGone // its host has said so
	}

	// Its host was removed, so nothing will destroy it, or say that it is gone. It may live on at a cloud provider.
	status, _ := state.NodeStatuses.Get(r, m.Name)
	if status.State == core.NodeDown {
		return keepsSingle(r, m.Name) == ""
	}
	return m.Drain != nil && !hasInstances(r, m.Name)
}

func hasInstances(r state.Reader, node string) bool {
	for range state.Instances.By(r, state.ByNode, node) {
		return true
	}
	return false
}

// canForget reports whether nothing needs to know any more that a machine was removed.
func canForget(r state.Reader, m *core.Member) bool {
	settings, _ := state.Clusters.Get(r, core.ClusterObject)
	if len(settings.Revoked) >= maxRevoked || hasInstances(r, m.Name) {
		return false
	}
	for range state.RouteStatuses.By(r, state.ByNode, m.Name) {
		return false
	}
	return state.Instances.Seq(r, m.Name)+state.Nodes.Seq(r, m.Name)+state.NodeStatuses.Seq(r, m.Name) == 0
}

// forget deletes a removed machine, of which a pool makes many. Its certificates must stay revoked until they expire,
// because its disk may have been copied.
func forget(tx *state.Tx, m *core.Member) {
	settings, _ := state.Clusters.Get(tx, core.ClusterObject)
	settings.Revoked = slices.Clone(settings.Revoked)
	for _, c := range m.Certificates {
		revoked := core.RevokedCertificate{Serial: c.Serial, NotAfter: c.NotAfter, Node: m.Name}
		settings.Revoked = append(settings.Revoked, revoked)
	}
	state.Clusters.Put(tx, core.ClusterObject, settings)
	state.Members.Delete(tx, m.Name)
	if state.NodeSettings.Seq(tx, m.Name) != 0 {
		state.NodeSettings.Delete(tx, m.Name)
	}
	tx.Describe(core.VerbClusterPrune, "the machine "+m.Name+" is gone")
}

// deleteTokens deletes the tokens of the machines that have joined with another one, or never will.
func (c machines) deleteTokens(ctx context.Context, view *state.View) error {
	var useless []string
	for id, t := range state.JoinTokens.All(view) {
		inst, exists := state.Instances.Get(view, t.Node)
		mayJoin := exists && inst.Desired == core.DesiredRun && state.Members.Seq(view, t.Node) == 0
		if t.Pool != "" && !mayJoin {
			useless = append(useless, id)
		}
	}
	if len(useless) == 0 {
		return nil
	}

	meta := core.VerbJoinTokenRevoke.By(loop.Principal, "its machine does not need it any more")
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		for _, id := range useless {
			state.JoinTokens.Delete(tx, id)
		}
		return nil
	})
	return err
}

// expireRevoked drops the revoked certificates of forgotten machines that have expired.
func (c *controller) expireRevoked(ctx context.Context, _ *state.View, now core.Cluster, _ []cluster.Server) error {
	hasExpired := func(revoked core.RevokedCertificate) bool { return c.Now().After(revoked.NotAfter) }
	if !slices.ContainsFunc(now.Revoked, hasExpired) {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbClusterPrune.By(loop.Principal, ""), func(tx *state.Tx) error {
		stored, _ := state.Clusters.Get(tx, core.ClusterObject)
		stored.Revoked = slices.DeleteFunc(slices.Clone(stored.Revoked), hasExpired)
		state.Clusters.Put(tx, core.ClusterObject, stored)
		return nil
	})
	return err
}
