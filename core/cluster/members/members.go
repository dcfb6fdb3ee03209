// Package members is the leader's loop over the members of a cluster. Every round compares the store with Raft's
// configuration, and takes the missing steps. So a new leader continues where the old one stopped.
// core/cluster/DESIGN.md describes the steps.
package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/state"
)

const (
	// principal is the loop's name in the log.
	principal = "controller"
	// stepLimit limits one change of Raft's configuration.
	stepLimit = 10 * time.Second
	// maxBehind is how many records a future voter may be behind, because some are written while it answers.
	maxBehind = 64
)

// Config configures a Loop. Node, Cluster, State and Raft are required.
type Config struct {
	Node    string
	Cluster *cluster.Cluster // this node's membership
	State   *state.State
	Raft    cluster.Raft
	Level   int // the newest level of stored formats that this node reads; 0: core.Level

	Every  time.Duration // interval of the rounds; 0: 500ms
	Stable time.Duration // how long a future voter must keep up before it is promoted; 0: 2s

	Now    func() time.Time // nil: time.Now
	Steady func() time.Time // never jumps, for durations that are stored; nil: Now
	Logger hclog.Logger     // nil: none
}

// Loop runs while its node is the leader. Create one for each term.
type Loop struct {
	Config
	log    hclog.Logger
	steady map[string]time.Time // since when a future voter keeps up
	gone   map[string]time.Time // since when a leaving member is not in Raft's configuration any more
}

// New returns a loop.
func New(config Config) *Loop {
	l := &Loop{Config: config, steady: map[string]time.Time{}, gone: map[string]time.Time{}}
	l.Level = cmp.Or(l.Level, core.Level)
	l.Every, l.Stable = cmp.Or(l.Every, 500*time.Millisecond), cmp.Or(l.Stable, 2*time.Second)
	if l.Now == nil {
		l.Now = time.Now
	}
	if l.Steady == nil {
		l.Steady = l.Now
	}
	if l.Logger == nil {
		l.Logger = hclog.NewNullLogger()
	}
	l.log = l.Logger.Named("members")
	return l
}

// Run makes rounds until ctx ends, and returns its error.
func (l *Loop) Run(ctx context.Context) error {
	if err := l.State.Ready(ctx); err != nil {
		return err
	}
	tick := time.NewTicker(l.Every)
	defer tick.Stop()
	for {
		l.round(ctx)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// step compares the store with Raft's configuration, and makes one kind of change.
type step func(ctx context.Context, view *state.View, now core.Cluster, servers []cluster.Server) error

// ownStep is a step of this node's membership, which reads the state itself.
func ownStep(take func(context.Context) error) step {
	return func(ctx context.Context, _ *state.View, _ core.Cluster, _ []cluster.Server) error { return take(ctx) }
}

// round takes one step of each kind. A failed step is repeated in the next round.
func (l *Loop) round(ctx context.Context) {
	for _, s := range []struct {
		what string
		take step
	}{
		{"remove the members that a restore has brought back", ownStep(l.Cluster.FinishRestore)},
		{"get the CA's key", ownStep(l.Cluster.FetchAuthority)},
		{"add a new member", l.addNew},
		{"remove a leaving member", l.removeLeaving},
		{"promote a member to voter", l.promote},
		{"remove a dead voter", l.removeDead},
		{"replace the CA", ownStep(l.Cluster.AdvanceRotation)},
		{"raise the level of stored formats", l.raiseLevel},
		{"delete expired certificates", l.deleteExpired},
	} {
		view := l.State.View() // with the changes of the step before
		now, there := state.Clusters.Get(view, core.ClusterObject)
		if !there || ctx.Err() != nil {
			return
		}
		servers, err := l.Raft.Servers()
		if err == nil {
			err = s.take(ctx, view, now, servers)
		}
		if err != nil && ctx.Err() == nil {
			l.log.Warn("cannot "+s.what, "error", err)
		}
	}
}

// addNew adds active members to Raft.
func (l *Loop) addNew(ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server) error {
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberActive || isServer(servers, name) {
			continue
		}
		if err := withLimit(ctx, name, l.Raft.AddNonvoter); err != nil {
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
func (l *Loop) removeLeaving(ctx context.Context, view *state.View, _ core.Cluster, servers []cluster.Server) error {
	for _, s := range servers {
		m, there := state.Members.Get(view, s.Node)
		if s.Node == l.Node || (there && m.State == core.MemberActive) {
			continue
		}
		if err := withLimit(ctx, s.Node, l.Raft.Remove); err != nil {
			return fmt.Errorf("%s: %w", s.Node, err)
		}
		servers = slices.DeleteFunc(slices.Clone(servers), func(other cluster.Server) bool { return other == s })
	}
	for name, m := range state.Members.All(view) {
		if m.State != core.MemberLeaving || isServer(servers, name) || !l.hasWaited(name) {
			continue
		}
		if err := l.Cluster.FinishRemoval(ctx, name, m.Reason); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.log.Info("member removed", "node", name, "reason", m.Reason)
	}
	return nil
}

// answerTime is how long the certificate of a leaving member stays valid after its removal from Raft, so that it gets
// the answer to its request to leave.
const answerTime = time.Second

// hasWaited reports whether answerTime has passed since the first call for a member.
func (l *Loop) hasWaited(node string) bool {
	since, known := l.gone[node]
	if !known {
		l.gone[node] = l.Now()
		return false
	}
	if l.Now().Sub(since) < answerTime {
		return false
	}
	delete(l.gone, node)
	return true
}

func isServer(servers []cluster.Server, node string) bool {
	return slices.ContainsFunc(servers, func(s cluster.Server) bool { return s.Node == node })
}
