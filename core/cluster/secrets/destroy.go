package secrets

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// strayFor is the time for which a key is kept whose value is not in the state. The value may be from a later time of a
// restored cluster, which can be restored again, or from a change that was not committed.
const strayFor = 30 * 24 * time.Hour

// destroy destroys the keys of destroyed values, replaced keys and stray keys, unless there is a hold.
func (k *Service) destroy(ctx context.Context, view func() *state.View) (isPostponed bool, err error) {
	if len(k.ring.All()) == 0 {
		return false, nil
	}

	strays := k.strays(ctx, view())
	// A node that was killed starts without its last records applied, and those may have the value.
	if len(strays) > 0 && !k.catchUp(ctx) {
		strays, isPostponed = nil, true
	}

	values := valuesByID(view())
	if err := ctx.Err(); err != nil { // after a restore, view returns the state from before it
		return false, err
	}
	err = k.ring.Destroy(func(key Key) bool {
		if k.holds.isActive(k.cfg.Now()) { // asked with the ring's lock, so a key that a holder has seen stays
			isPostponed = true
			return false
		}
		v, known := values[key.Value]
		if !known {
			return strays[key.ID]
		}
		return !v.Destroyed.IsZero() || key.Turn < v.Turn
	})
	return isPostponed, err
}

// strays returns the ids of the old keys whose values a view does not have. A key must be old by this node's clock,
// which may be wrong, and by the log, whose times never go back and so stay ahead after a wrong clock.
func (k *Service) strays(ctx context.Context, view *state.View) map[string]bool {
	values, reached := valuesByID(view), k.timeOf(ctx, view)
	strays := map[string]bool{}
	for _, key := range k.ring.All() {
		if _, known := values[key.Value]; !known && min(reached.Sub(key.Since), k.cfg.Now().Sub(key.Since)) > strayFor {
			strays[key.ID] = true
		}
	}
	return strays
}

// catchUp reports whether the state has everything that was committed before the call.
func (k *Service) catchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, perNode)
	defer cancel()

	err := k.cfg.Current(ctx)
	if err != nil {
		k.log.Debug("the keys of unknown values stay, because the view may be old", "error", err)
	}
	return err == nil
}

// timeOf returns the time of a view's newest record; the zero time if it has none that can be read.
func (k *Service) timeOf(ctx context.Context, view *state.View) time.Time {
	if view.Seq() == 0 {
		return time.Time{}
	}

	newest, err := k.cfg.State.Record(ctx, view.Seq())
	if err != nil {
		k.log.Debug("the keys of unknown values stay", "error", err)
		return time.Time{}
	}
	return newest.Txn.Meta.Time
}

func valuesByID(r state.Reader) map[string]core.SecretValue {
	values := map[string]core.SecretValue{}
	for _, v := range state.SecretValues.All(r) {
		values[v.ID] = v
	}
	return values
}
