package advisories

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// attempt is the back-off of a URL that has failed.
type attempt struct {
	pause retry.Backoff
	next  time.Time
}

// downloader is the loop that downloads advisories, each set in its interval.
type downloader struct {
	*loop.Term
	library *Library
	failed  map[string]*attempt // by set
}

// Round downloads all sets that are due.
func (d *downloader) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	for {
		name, wait := d.nextSource()
		if name == "" {
			return wait, nil
		}
		began := d.Now()
		fresh, err := d.library.refresh(ctx, name)
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case err != nil:
			if d.failed[name] == nil {
				d.failed[name] = &attempt{pause: retry.Backoff{First: time.Minute, Most: time.Hour}}
			}
			wait := d.failed[name].pause.Next()
			d.failed[name].next = began.Add(wait)
			d.Log.Warn("cannot download advisories, the old ones stay in use", "name", name,
				"trying_again_in", wait, "error", err)
		default:
			delete(d.failed, name)
			d.Log.Info("advisories downloaded", "name", name, "changed", fresh)
		}
	}
}

// nextSource returns the next set to download, or how long to wait if none is due.
func (d *downloader) nextSource() (name string, wait time.Duration) {
	view, now := d.State.View(), d.Now()
	wait = every
	for id, source := range state.Advisories.All(view) {
		if source.Location == "" || source.Interval == 0 {
			continue
		}
		due := source.Checked.Add(source.Interval.Std())
		if core.IsFuture(source.Checked, now) { // a clock was ahead
			due = now
		}
		if a := d.failed[id]; a != nil && a.next.After(due) {
			due = a.next
		}
		if !now.Before(due) {
			return id, 0
		}
		wait = min(wait, due.Sub(now))
	}
	return "", wait
}
