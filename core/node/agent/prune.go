package agent

import (
	"context"
	"time"
)

const (
	pruneEvery = time.Hour
	// settleFor is the delay between the end of an instance and pruning. So one run covers all that end together.
	settleFor = time.Minute
)

// requestPrune is called when an artifact may have lost its last instance.
func (a *Agent) requestPrune() {
	select {
	case a.pruneRequests <- struct{}{}:
	default:
	}
}

// runPrune removes unused artifacts and old output every hour, and after instances have ended. The first run is soon
// after the start, because Prune also tells the drivers which artifacts they must keep.
func (a *Agent) runPrune(ctx context.Context) { schedulePrunes(ctx, a.pruneRequests, a.prune) }

func schedulePrunes(ctx context.Context, requests <-chan struct{}, prune func(context.Context)) {
	due := time.Now().Add(settleFor)
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
			// A request never puts a run off: on a busy node, the next request always comes first.
			if time.Until(due) > settleFor {
				due = time.Now().Add(settleFor)
			}
		case <-time.After(time.Until(due)):
			prune(ctx)
			due = time.Now().Add(pruneEvery)
		}
	}
}

func (a *Agent) prune(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := a.cfg.Archive.Prune(); err != nil {
		a.log.Warn("cannot remove the old output of instances", "error", err)
	}
	if err := a.cfg.Current(ctx); err != nil {
		a.log.Debug("artifacts are not pruned, because the view may be old", "error", err)
		return
	}
	kept, err := a.cfg.State.KeptArtifacts(ctx, a.view())
	if err != nil {
		a.log.Warn("cannot prune artifacts", "error", err)
		return
	}
	for _, c := range a.allComputeTargets() {
		driver, err := c.driver()
		if err != nil || c.activeContext() == nil {
			continue
		}
		freed, err := driver.Prune(ctx, kept.Digests(c.key.driver))
		c.fetches.forget("")
		switch {
		case err != nil:
			c.log.Warn("cannot prune artifacts", "error", err)
		case freed > 0:
			c.log.Info("pruned artifacts", "freed_bytes", freed)
		}
	}
}
