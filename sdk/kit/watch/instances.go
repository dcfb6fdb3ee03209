package watch

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Instances implements Watch of a compute driver. The zero Instances is ready for use.
type Instances struct {
	mu       sync.Mutex
	watchers map[*watcher]struct{}
}

// key identifies an instance. Two clusters may have the same id.
type key struct{ cluster, id string }

func keyOf(i sdk.Instance) key { return key{i.Cluster, i.ID} }

// watcher is one Watch call.
type watcher struct {
	wake    chan struct{} // full if order is not empty
	order   []key
	pending map[key]sdk.Instance
}

// Changed sends an instance's new state to every Watch; for a removed instance it is StateDestroyed. It does not wait
// for the callers. A slow one gets only the latest state of each instance.
func (w *Instances) Changed(i sdk.Instance) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for one := range w.watchers {
		if _, waiting := one.pending[keyOf(i)]; !waiting {
			one.order = append(one.order, keyOf(i))
		}
		one.pending[keyOf(i)] = i
		select {
		case one.wake <- struct{}{}:
		default:
		}
	}
}

func (w *Instances) join() *watcher {
	one := &watcher{wake: make(chan struct{}, 1), pending: map[key]sdk.Instance{}}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watchers == nil {
		w.watchers = map[*watcher]struct{}{}
	}
	w.watchers[one] = struct{}{}
	return one
}

func (w *Instances) leave(one *watcher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.watchers, one)
}

func (w *Instances) next(one *watcher) (i sdk.Instance, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(one.order) == 0 {
		return i, false
	}
	first := one.order[0]
	one.order = one.order[1:]
	i = one.pending[first]
	delete(one.pending, first)
	return i, true
}

// Watch reports every instance of list and then every change, until ctx ends. Changes come from Changed, and from
// calling list again every interval: another state, fingerprint or readiness, or a missing instance. If the interval is
// 0, list is called once.
//
// list must return the instances of this target, and none of another cluster at the same backend. If it
// fails, Watch returns its error, and the caller must call Watch again.
func (w *Instances) Watch(
	ctx context.Context, every time.Duration, list func(context.Context) ([]sdk.Instance, error),
	event func(sdk.Instance) error,
) error {
	one := w.join() // before the first list, so that no change in between is lost
	defer w.leave(one)
	tick, stop := ticker(every)
	defer stop()
	told := history{}
	for look := true; ; {
		if look {
			there, err := list(ctx)
			if err != nil {
				return err
			}
			for _, i := range told.changes(there) {
				if err := told.tell(i, event); err != nil {
					return err
				}
			}
		}
		for i, ok := w.next(one); ok; i, ok = w.next(one) {
			if err := told.tell(i, event); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-one.wake:
			look = false
		case <-tick:
			look = true
		}
	}
}

// history has the instances as they were last reported to one caller.
type history map[key]sdk.Instance

func (h history) tell(i sdk.Instance, event func(sdk.Instance) error) error {
	h[keyOf(i)] = i
	if i.State == sdk.StateDestroyed {
		delete(h, keyOf(i))
	}
	return event(i)
}

// changes returns the instances that differ from the last report.
func (h history) changes(there []sdk.Instance) []sdk.Instance {
	var changed []sdk.Instance
	listed := map[key]bool{}
	for _, i := range there {
		listed[keyOf(i)] = true
		if last, known := h[keyOf(i)]; !known || hasChanged(&last, &i) {
			changed = append(changed, i)
		}
	}
	for k, last := range h {
		if !listed[k] {
			last.State, last.Exit = sdk.StateDestroyed, nil
			changed = append(changed, last)
		}
	}
	return changed
}

func hasChanged(last, now *sdk.Instance) bool {
	return last.State != now.State || last.Fingerprint != now.Fingerprint ||
		!reflect.DeepEqual(last.Readiness, now.Readiness) || isStopping(last) != isStopping(now)
}

func isStopping(i *sdk.Instance) bool { return i.Drift != nil && i.Drift.Stopping }
