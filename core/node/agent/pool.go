package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// tokenSecret is the name under which a driver gets the join token of a machine. It is no valid name of a secret of the
// cluster, so it cannot hide one.
const tokenSecret = "instar_join_token"

// addJoinToken gives a machine of a pool its join token. It passes for a secret, which drivers keep out of their state
// and their logs.
func (w *worker) addJoinToken(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst, view := w.instance(), w.agent.view()
	if w.isTask() || !state.IsPool(view, inst.Service) {
		return nil
	}
	if err := w.fetchJoinToken(ctx); err != nil {
		return err
	}

	env := map[string]string{core.JoinTokenVariable: core.SecretPlaceholder(tokenSecret)}
	values := map[string][]byte{tokenSecret: []byte(w.joinToken)}
	maps.Copy(env, spec.Env)
	maps.Copy(values, spec.Secrets)
	spec.Env = env
	if state.HasCapability(view, core.DriverCompute, inst.Driver, string(sdk.CapSecrets)) {
		spec.Secrets = values
	} else {
		env[core.JoinTokenVariable] = w.joinToken
	}

	// A machine that fails may print it, and its last lines are stored.
	w.pieces.Store(newPieceScrubber(values))
	w.hidden.Store(replaceSecrets(values))
	return nil
}

// fetchJoinToken asks the leader once, so that each attempt to create the machine has the same token.
func (w *worker) fetchJoinToken(ctx context.Context) error {
	if w.joinToken != "" {
		return nil
	}
	if w.agent.cfg.MachineToken == nil {
		return sdk.NotFound("a machine can join only a cluster, and this node is standalone")
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	token, err := w.agent.cfg.MachineToken(ctx, w.id)
	if err != nil {
		return sdk.Unavailable(0, "it has no join token: %w", err)
	}
	if token == "" { // it has joined, so the driver has created it before this daemon started
		token = "the-token-is-used-up"
	}
	w.joinToken = token
	return nil
}

// machineVerdict joins the verdict of a machine's health checks with the state of its node.
type machineVerdict struct {
	mu      sync.Mutex
	checks  health.Verdict
	fault   string // of the node; empty: none
	last    health.Verdict
	changed func(health.Verdict)
}

func (v *machineVerdict) update(change func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change()

	next := v.checks
	if v.fault != "" {
		next = health.Verdict{Reason: v.fault}
	}
	if next != v.last {
		v.last = next
		v.changed(next)
	}
}

// checkMachine is health.Run for a machine of a pool. An open port does not show that it can run services, so it is
// healthy only while it works as a node.
func (w *worker) checkMachine(ctx context.Context, subject health.Subject) {
	watch := w.agent.cfg.State.Watch(core.KindMember, core.KindNode, core.KindNodeStatus)
	defer watch.Stop()
	v := &machineVerdict{
		checks: health.Verdict{Healthy: subject.Last.Healthy}, fault: machineFault(w.agent.view(), w.id),
		last: subject.Last, changed: w.setVerdict,
	}

	var checks sync.WaitGroup
	defer checks.Wait()
	checks.Go(func() {
		health.Run(ctx, subject, func(verdict health.Verdict) { v.update(func() { v.checks = verdict }) })
	})
	for {
		v.update(func() { v.fault = machineFault(w.agent.view(), w.id) })
		if watch.WaitAny(ctx, time.Hour) != nil {
			return
		}
	}
}

// machineFault says why a machine does not work as a node; empty: it does.
func machineFault(r state.Reader, name string) string {
	member, hasJoined := state.Members.Get(r, name)
	status, _ := state.NodeStatuses.Get(r, name)
	node, hasReported := state.Nodes.Get(r, name)
	instance, _ := state.InstanceStatuses.Get(r, name)
	switch {
	case !hasJoined:
		return "it has not joined the cluster"
	case member.State != core.MemberActive:
		return "it was removed from the cluster"
	case status.State == core.NodeDown:
		return "its node is " + status.Text()
	case status.State == core.NodeUnreachable && !instance.Verified: // it gets no instances, so it can replace nothing
		return "its node is " + status.Text()
	case !hasReported:
		return "it has joined the cluster, but has not reported its targets"
	case !slices.ContainsFunc(node.Targets, func(t core.Target) bool { return t.Kind == core.DriverCompute }):
		return "its settings have no compute target"
	}

	for _, t := range node.Targets {
		if !t.Healthy {
			return fmt.Sprintf("its target %s is not healthy: %s", t.ID(), t.Reason)
		}
	}
	return ""
}
