// Package members is the leader's loop over the members of a cluster. Every round compares the store with Raft's
// configuration, and takes the missing steps. So a new leader continues where the old one stopped.
// core/cluster/DESIGN.md describes the steps.
package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// stepLimit limits one change of Raft's configuration.
	stepLimit = 10 * time.Second
	// maxBehind is how many records a future voter may be behind, because some are written while it answers.
	maxBehind = 64
)

// Config configures the loop. Fields without a default are required.
type Config struct {
	Node    string
	Cluster *cluster.Cluster // this node's membership
	State   *state.State
	Raft    cluster.Raft
	Level   int // the newest level of stored formats that this node reads; 0: core.Level

	Every  time.Duration // interval of the rounds; 0: 500ms
	Stable time.Duration // how long a future voter must keep up before it is promoted; 0: 2s

	Now    func() time.Time
	Steady func() time.Time // never jumps, for durations that are stored
	Logger hclog.Logger
}

// Loop returns the loop over members.
func Loop(config Config) loop.Loop {
	every := cmp.Or(config.Every, 500*time.Millisecond)
	return loop.Loop{
		Name: "members",
		Writes: []core.Kind{
			core.KindCluster, core.KindMember, core.KindJoinToken, core.KindNode, core.KindDriver,
			core.KindMachine,
		},
		DuringRecovery: true, // nodes join a restored cluster before its recovery is approved
		Every:          every,
		Retry:          retry.Backoff{First: every, Most: every},
		Start:          func(*loop.Term) loop.Reconciler { return newController(config) },
	}
}

type controller struct {
	Config
	log    hclog.Logger
	steady map[string]time.Time // since when a future voter keeps up
	gone   map[string]time.Time // since when a leaving member is not in Raft's configuration any more
}

func newController(config Config) *controller {
	config.Level, config.Stable = cmp.Or(config.Level, core.Level), cmp.Or(config.Stable, 2*time.Second)
	return &controller{
		Config: config, log: config.Logger.Named("members"), steady: map[string]time.Time{}, gone: map[string]time.Time{},
	}
}

// step compares the store with Raft's configuration, and makes one kind of change.
type step func(ctx context.Context, view *state.View, now core.Cluster, servers []cluster.Server) error

// ownStep is a step of this node's membership, which reads the state itself.
func ownStep(take func(context.Context) error) step {
	return func(ctx context.Context, _ *state.View, _ core.Cluster, _ []cluster.Server) error { return take(ctx) }
}

// Round takes one step of each kind. A failed step does not keep the others from being taken.
func (c *controller) Round(ctx context.Context, _ loop.Due) (_ time.Duration, failures error) {
	for _, s := range []struct {
		what string
		take step
	}{
		{"remove the members that a restore has brought back", ownStep(c.Cluster.FinishRestore)},
		{"get the CA's key", ownStep(c.Cluster.FetchAuthority)},
		{"add a new member", c.addNew},
		{"remove a leaving member", c.removeLeaving},
		{"promote a member to voter", c.promote},
		{"remove a dead voter", c.removeDead},
		{"replace the CA", ownStep(c.Cluster.AdvanceRotation)},
		{"raise the level of stored formats", c.raiseLevel},
		{"delete expired certificates", c.deleteExpired},
		{"delete expired certificates of machines", c.expireRevoked},
	} {
		view := c.State.View() // with the changes of the step before
		now, there := state.Clusters.Get(view, core.ClusterObject)
		if !there || ctx.Err() != nil {
			break
		}
		servers, err := c.Raft.Servers()
		if err == nil {
			err = s.take(ctx, view, now, servers)
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("cannot %s: %w", s.what, err))
		}
	}
	return 0, failures
}

// addNew adds active members to Raft.
func (c *controller) addNew(ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server) error {
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberActive || isServer(servers, name) {
			continue
		}
		if err := withLimit(ctx, name, c.Raft.AddNonvoter); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// withLimit makes one change of Raft's configuration, with a time limit.
func withLimit(ctx context.Context, node string, change func(context.Context, string) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	return change(ctx, node)
}

// removeLeaving removes leaving members from Raft's configuration, and then revokes their certificates. The other order
// would keep a voter in the quorum that cannot vote any more.
func (c *controller) removeLeaving(
	ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server,
) error {
	for _, s := range servers {
		m, there := state.Members.Get(view, s.Node)
		if s.Node == c.Node || (there && m.State == core.MemberActive) {
			continue
		}
		if err := withLimit(ctx, s.Node, c.Raft.Remove); err != nil {
			return fmt.Errorf("%s: %w", s.Node, err)
		}
		servers = slices.DeleteFunc(slices.Clone(servers), func(other cluster.Server) bool { return other == s })
	}
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberLeaving || isServer(servers, name) || !c.hasWaited(name) {
			continue
		}
		if err := c.Cluster.FinishRemoval(ctx, name, m.Reason); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		c.log.Info("member removed", "node", name, "reason", m.Reason)
	}
	return nil
}

// answerTime is how long the certificate of a leaving member stays valid after its removal from Raft, so that it gets
// the answer to its request to leave.
const answerTime = time.Second

// hasWaited reports whether answerTime has passed since the first call for a member.
func (c *controller) hasWaited(node string) bool {
	since, known := c.gone[node]
	if !known {
		c.gone[node] = c.Now()
		return false
	}
	if c.Now().Sub(since) < answerTime {
		return false
	}
	delete(c.gone, node)
	return true
}

func isServer(servers []cluster.Server, node string) bool {
	return slices.ContainsFunc(servers, func(s cluster.Server) bool { return s.Node == node })
}
