package matching

import (
	"context"
	"time"

	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// attempt is the back-off of a URL that has failed.
type attempt struct {
	pause retry.Backoff
	next  time.Time
}

// refresh downloads advisories, each set in its interval.
func (c *Controller) refresh(ctx context.Context) error {
	failed := map[string]*attempt{}
	watch := c.State.Watch()
	defer watch.Stop()
	for {
		watch.Take()
		name, wait := c.nextSource(failed)
		if name == "" {
			if err := watch.Wait(ctx, wait, concerns); err != nil {
				return err
			}
			continue
		}
		began := c.Now()
		fresh, err := c.Library.Refresh(ctx, name)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			if failed[name] == nil {
				failed[name] = &attempt{pause: retry.Backoff{First: time.Minute, Most: time.Hour}}
			}
			wait := failed[name].pause.Next()
			failed[name].next = began.Add(wait)
			c.log.Warn("cannot download advisories, the old ones stay in use", "name", name, "trying_again_in", wait, "error", err)
		default:
			delete(failed, name)
			c.log.Info("advisories downloaded", "name", name, "changed", fresh)
		}
	}
}

// nextSource returns the next set to download, or how long to wait if none is due.
func (c *Controller) nextSource(failed map[string]*attempt) (name string, wait time.Duration) {
	view, now := c.State.View(), c.Now()
	wait = every
	if state.IsFrozen(view) {
		return "", wait
	}
	for id, source := range state.Advisories.All(view) {
		if source.Location == "" || source.Interval == 0 {
			continue
		}
		due := source.Checked.Add(source.Interval.Std())
		if a := failed[id]; a != nil && a.next.After(due) {
			due = a.next
		}
		if !now.Before(due) {
			return id, 0
		}
		wait = min(wait, due.Sub(now))
	}
	return "", wait
}
