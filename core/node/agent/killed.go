package agent

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// A process that waits for a hanging disk does not end, so its driver cannot destroy the instance. But once it has
// SIGKILL, it never runs its own code again, and acknowledges nothing. That is enough for a failover, which gives the
// service another directory (I11). Everything else still waits until the instance is gone.

// killedEvery is how often a worker looks whether a failover waits for an instance that does not end.
const killedEvery = time.Second

// watchForFailover reports the instance as killed if it outlasts its grace while a failover waits for it. The caller
// is about to destroy the instance, and ends ctx afterwards.
func (w *worker) watchForFailover(ctx context.Context, grace time.Duration) {
	service := w.instance().Service
	if _, hasCopies := state.ReplicatedOf(w.agent.view(), service); !hasCopies {
		return
	}

	// The driver may not answer any more while it destroys the instance.
	cgroup := w.lastCgroup(ctx)
	if cgroup == "" {
		return
	}

	w.agent.group.Go(func() {
		for pause := grace + killedEvery; retry.Pause(ctx, pause) == nil; pause = killedEvery {
			view := w.agent.view()
			isAwaited := state.IsFencing(view, service, w.agent.cfg.Node) && state.HasLevel(view, core.LevelOutcomes)
			if isAwaited && guard.Kill(cgroup) {
				w.advance(max(w.phase(), core.InstanceDestroying), func(s *core.InstanceStatus) { s.Killed = true })
				return
			}
		}
	})
}

// lastCgroup returns the control group of the instance; empty: it has none that this process may kill.
func (w *worker) lastCgroup(ctx context.Context) string {
	const limit = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	seen, err := w.inspectPatiently(ctx)
	if err != nil || seen.Cgroup == "" || guard.Check(seen.Cgroup) != nil {
		return ""
	}
	return seen.Cgroup
}
