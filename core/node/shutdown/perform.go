package shutdown

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

const (
	// leaderLimit is how long the leader may be silent. Then this node goes on without it.
	leaderLimit = 5 * time.Second
	// restLimit is how long nothing may move before the handover ends. The leader needs a moment for each step.
	restLimit = 2 * time.Second
	// drainLimit is how long a group of instances waits for its callers on other nodes, and then for its requests.
	drainLimit = 10 * time.Second
	// removeLimit is how long the agent may need for an instance after its grace.
	removeLimit = 10 * time.Second
)

// run is one shutdown in the daemon.
type run struct {
	*Node
	agent Agent

	mu       sync.Mutex
	progress progress
}

// perform hands over what other nodes can take, and stops the rest.
func (n *Node) perform(parent context.Context, agent Agent, req *request) {
	ctx, cancel := context.WithDeadline(parent, req.Deadline)
	defer cancel()
	r := &run{Node: n, agent: agent, progress: progress{Began: req.Began}}
	if last, _ := read[progress](n.files, progressFile); n.IsStopping() || last.Began.Equal(req.Began) {
		r.progress.Halted = last.Halted // instances have been stopped since the node last returned
	}
	n.stopping.Store(true)
	var group sync.WaitGroup
	group.Go(func() { r.showLife(ctx) })
	shutdown := core.Shutdown{Began: req.Began.UTC()}
	agent.Announce(shutdown)
	r.handOver(ctx)
	err := r.stopRest(ctx)
	if ctx.Err() == nil {
		shutdown.Ended = time.Now().UTC()
		agent.Announce(shutdown)
		r.awaitLeader(ctx, leaderLimit, func(view *state.View) bool { return hasEnded(view, n.cfg.Node) })
	}
	cancel()
	group.Wait()
	if parent.Err() != nil {
		return // the daemon ends, and the command goes on alone
	}
	r.update(func(p *progress) {
		p.Done = true
		if err != nil {
			p.Failure = err.Error()
		}
	})
}

func (n *Node) isAnnounced() bool {
	node, _ := state.Nodes.Get(n.cfg.State.View(), n.cfg.Node)
	return node.Shutdown != nil
}

// update changes the progress and writes it.
func (r *run) update(change func(*progress)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.progress)
	r.progress.Updated = time.Now()
	r.warn(write(r.files, progressFile, r.progress))
}

func (r *run) say(step string) {
	r.cfg.Logger.Info(step)
	r.update(func(p *progress) { p.Steps = append(p.Steps, step) })
}

// showLife writes the progress every second until ctx ends.
func (r *run) showLife(ctx context.Context) {
	for ctx.Err() == nil {
		r.update(func(*progress) {})
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// awaitLeader waits for an effect of the leader or the store. It returns false after limit, or if no leader works.
func (r *run) awaitLeader(ctx context.Context, limit time.Duration, done func(*state.View) bool) (happened bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	await(ctx, func() bool {
		view := r.cfg.State.View()
		happened = done(view)
		return happened || time.Since(r.cfg.Heard()) > leaderLimit || state.IsFrozen(view)
	})
	return happened
}

// handOver transfers the leadership, and waits while instances move to other nodes or tasks run.
func (r *run) handOver(ctx context.Context) {
	ctx, cancel := share(ctx, softShare)
	defer cancel()
	if !r.awaitLeader(ctx, leaderLimit, func(*state.View) bool { return r.isAnnounced() }) {
		r.say("the cluster cannot decide now, so no other node takes over first")
		return
	}
	if next := state.Successors(r.cfg.State.View(), r.cfg.Node); len(next) > 0 {
		r.cfg.HandOver(next[0])
	}
	said, moved := "", time.Now()
	r.awaitLeader(ctx, DefaultTimeout, func(view *state.View) bool {
		what, mayMove := moving(view, r.cfg.Node)
		if what == "" {
			return !mayMove || time.Since(moved) > restLimit
		}
		moved = time.Now()
		if what != said {
			said = what
			r.say("waiting for " + what)
		}
		return false
	})
}

// stopRest closes the listeners, and stops the instances that are still here.
func (r *run) stopRest(ctx context.Context) error {
	r.agent.Halt()
	r.update(func(p *progress) { p.Halted = true })
	r.saveOrder()
	s := &stopper{dir: r.cfg.Dir, host: r.cfg.Host, order: r.order, log: r.cfg.Logger, say: r.say}
	s.closeListeners(ctx)
	instances, unlisted := s.list(ctx)
	err := s.stopAll(ctx, r.addUnstarted(instances), r.drain, func(ctx context.Context, inst instance) error {
		// The agent retries until the files of the instance are gone, which a disk can prevent for ever.
		limited, cancel := context.WithTimeout(ctx, s.order.graceOf(inst)+removeLimit)
		defer cancel()
		if r.agent.Stop(limited, inst.id) {
			return nil
		}
		return s.destroy(ctx, inst)
	})
	return errors.Join(unlisted, err)
}

// addUnstarted adds the instances that the agent may be creating.
func (r *run) addUnstarted(instances []instance) []instance {
	view, listed := r.cfg.State.View(), map[string]bool{}
	for _, inst := range instances {
		listed[inst.id] = true
	}
	for _, inst := range ownInstances(view, r.cfg.Node) {
		status, _ := state.InstanceStatuses.Get(view, inst.ID)
		isHealthy := func(t core.Target) bool {
			return t.Kind == core.DriverCompute && t.Driver == inst.Driver && t.Name == inst.Target && t.Healthy
		}
		if !listed[inst.ID] && inst.Run == "" && !status.Phase.Over() &&
			slices.ContainsFunc(r.cfg.Host.Targets(), isHealthy) {
			instances = append(instances, instance{inst.ID, inst.Service, inst.Driver, inst.Target, inst.Revision})
		}
	}
	return instances
}

// drain waits for the callers of a group on other machines that shut down, and then lets the leader take the group out
// of all routes.
func (r *run) drain(ctx context.Context, group []instance) {
	if group[0].isTask() {
		return
	}
	ctx, cancel := share(ctx, 2)
	defer cancel()
	callers := callersOf(r.order.Calls, group)
	r.awaitLeader(ctx, drainLimit, func(view *state.View) bool { return !isStoppingElsewhere(view, r.cfg.Node, callers) })
	for _, inst := range group {
		r.agent.Withdraw(inst.id)
	}
	r.awaitLeader(ctx, drainLimit, func(view *state.View) bool {
		return !state.HasLevel(view, core.LevelShutdown) || !slices.ContainsFunc(group, func(inst instance) bool {
			stored, there := state.Instances.Get(view, inst.id)
			return there && stored.Desired != core.DesiredDestroy
		})
	})
}
