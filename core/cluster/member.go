package cluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/core/state"
)

// retryEvery is the time until a member repeats a request that the leader has not fulfilled.
const retryEvery = 2 * time.Second

// followEvery is how often a member reads the store without a change of members, because its own phase and certificate
// change, too.
const followEvery = 5 * time.Second

// Run does the work of every member until ctx ends: it admits machines that join, follows the addresses and revoked
// certificates of the other members, renews this node's certificate, and reports a new address of this node to the
// leader. It returns an error if the node was removed from the cluster.
func (c *Cluster) Run(ctx context.Context) error {
	watch := c.cfg.State.Watch(core.KindMember, core.KindCluster, core.KindAddress)
	defer watch.Stop()
	if err := c.cfg.State.Ready(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	group.Go(func() { _ = c.serveJoins(ctx) }) // ends with ctx
	group.Go(func() { c.discoverMembers(ctx) })
	group.Go(func() { c.keepIPs(ctx) })
	group.Go(func() {
		renewal := credentials.Renewal{
			Addresses: c.hostNames, Sign: c.requestRenewal, Now: c.renewNow, Random: rand.Float64, Logger: c.log,
		}
		_ = c.cfg.Credentials.Renew(ctx, renewal) // ends with ctx
	})
	reported := false
	for {
		if err := c.followStore(); err != nil {
			return err
		}
		c.reportReturn(ctx)
		if leader := c.cfg.Raft.Leader(); leader != "" && leader != c.cfg.Node && c.IsVoter(c.cfg.Node) {
			_ = c.FetchAuthority(ctx) // the status names a voter without the key
		}
		wait := followEvery
		if !reported {
			reported = c.reportAddress(ctx)
			if !reported {
				wait = retryEvery
			}
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-watch.Changed():
			watch.Take()
		case <-timer.C:
		}
		timer.Stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// followStore applies what the store says about the cluster to this node: members, CAs, a requested renewal.
func (c *Cluster) followStore() error {
	view := c.cfg.State.View()
	cluster, ok := clusterOf(view)
	if !ok {
		return nil
	}
	if err := CheckLevel(view, c.cfg.Level, c.cfg.Version); err != nil {
		return err
	}
	moved, revoked := c.cfg.Registry.update(view)
	if revoked {
		c.cfg.Mesh.Recheck()
	}
	if moved && c.phase() != "" {
		if err := c.updateRecord(func(r *Record) { r.Peers = c.cfg.Registry.Addresses() }); err != nil {
			return err
		}
	}
	if c.cfg.Credentials.Installed() && c.phase() != PhaseRecovered {
		// after a restore the CA in the store is about to be replaced
		if err := c.cfg.Credentials.SetBundle(cluster.CA); err != nil {
			c.log.Error("this node's certificate is not signed by a CA of the cluster", "error", err)
		}
	}
	m, isMember := state.Members.Get(view, c.cfg.Node)
	if isMember && m.State == core.MemberActive && c.phase() == "" { // cluster.json was lost
		err := c.updateRecord(func(r *Record) {
			r.Phase = PhaseMember
			r.Name = c.cfg.Raft.ClusterName()
			r.ID = c.cfg.Raft.ClusterID()
			r.Role = m.Role
			r.Peers = c.cfg.Registry.Addresses()
		})
		if err != nil {
			return err
		}
	}
	if c.mustReplace(&m) || c.lacksFloatingName() {
		select {
		case c.renewNow <- struct{}{}:
		default: // requested already
		}
	}
	if isMember && m.State == core.MemberRemoved && !c.hasLeft() {
		return core.Errorf(core.CodeDenied, "node %q was removed from the cluster: %s", c.cfg.Node, m.Reason).
			WithHint("to use the machine again: instard teardown, then join with a new token, and with %s", aside.NewDataDir)
	}
	return nil
}

// hasLeft reports whether Leave has succeeded.
func (c *Cluster) hasLeft() bool {
	select {
	case <-c.left:
		return true
	default:
		return c.phase() == PhaseLeft
	}
}
