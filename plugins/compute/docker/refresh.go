package docker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// refresher reads instances again after events, and publishes those that have changed. Each connection to the engine
// has a new refresher. The last published state is in target.known.
type refresher struct {
	t    *target
	wake chan struct{}

	mu      sync.Mutex
	pending map[string]bool // containers to read, by the engine's id; false if they may not belong to this driver
	reading map[string]bool // containers that are being read
	resync  bool            // all containers must be read
	whole   bool            // all containers are being read
}

// known has the last published state of the instances, by the engine's id of their container.
type known map[string]sdk.Instance

func newRefresher(t *target) *refresher {
	return &refresher{t: t, wake: make(chan struct{}, 1), pending: map[string]bool{}}
}

// readAll requests that every instance is read again.
func (r *refresher) readAll() {
	r.mu.Lock()
	r.resync = true
	r.mu.Unlock()
	r.wakeUp()
}

// readSoon makes Watch report the changes of a container. Without a connection, the next one reads all containers.
func (t *target) readSoon(container string) {
	if r := t.refresher.Load(); r != nil {
		r.mu.Lock()
		r.pending[container] = true
		r.mu.Unlock()
		r.wakeUp()
	}
}

// handleEvent processes an event.
func (r *refresher) handleEvent(m events.Message) {
	id := containerOf(m, r.t.clusters())
	if id == "" {
		return
	}
	if m.Type == events.ContainerEventType {
		r.t.recordEntry(m)
	}
	r.mu.Lock()
	tells, ours := r.needsRead(m, id)
	if tells {
		r.pending[id] = r.pending[id] || ours
	}
	r.mu.Unlock()
	if tells {
		r.wakeUp()
	}
}

// needsRead reports whether a container must be read because of an event, and whether it certainly belongs to this
// driver. Reading is expensive, so these events are ignored: the creation before the start, networks of other
// containers, commands in containers with health commands (the next List reads them), and the steps in which an
// instance is destroyed before its removal. An event of a network does not show whether the container belongs to this
// driver. It may do so while the containers are read for the first time.
func (r *refresher) needsRead(m events.Message, id string) (tells, ours bool) {
	last, known := r.t.lastOf(id)
	switch {
	case m.Type == events.NetworkEventType && !known:
		_, waits := r.pending[id]
		_, read := r.reading[id]
		return waits || read || r.resync || r.whole, false
	case m.Action == events.ActionCreate, known && isEntry(m) && r.t.checks.isChecked(id):
		return false, false
	case m.Action == events.ActionDestroy, m.Action == events.ActionRemove: // the latter is Podman's
		return true, true
	}
	return !known || !statedir.IsDestroyed(r.t.dir, last.ID), true
}

// lastOf returns the last published state of an instance.
func (t *target) lastOf(container string) (sdk.Instance, bool) {
	t.knownMu.Lock()
	defer t.knownMu.Unlock()
	i, ok := t.known[container]
	return i, ok
}

func (r *refresher) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *refresher) takePending() (pending map[string]bool, resync bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pending, resync = r.pending, r.resync
	r.reading, r.whole = pending, resync
	r.pending, r.resync = map[string]bool{}, false
	return pending, resync
}

// selectOwn returns the pending containers that belong to this driver. For those where that is uncertain it lists the
// driver's containers once.
func (r *refresher) selectOwn(ctx context.Context, pending map[string]bool) []string {
	var ids, doubtful []string
	for id, ours := range pending {
		if ours {
			ids = append(ids, id)
		} else {
			doubtful = append(doubtful, id)
		}
	}
	if len(doubtful) == 0 {
		return ids
	}
	var ours []string
	for _, cluster := range r.t.clusters() {
		there, err := r.t.containers(ctx, cluster)
		if err != nil {
			return append(ids, doubtful...)
		}
		ours = append(ours, there...)
	}
	foreign := func(id string) bool { return !slices.Contains(ours, id) }
	return append(ids, slices.DeleteFunc(doubtful, foreign)...)
}

// run reads pending containers until ctx ends. It returns an error if the engine cannot be read.
func (r *refresher) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		pending, resync := r.takePending()
		var ids []string
		var err error
		if resync { // includes the pending ones
			ids, err = r.t.resync(ctx)
		} else {
			ids = r.selectOwn(ctx, pending)
		}
		if err != nil {
			return err
		}
		if failed := r.refresh(ctx, ids); len(failed) > 0 {
			r.retryLater(ctx, failed)
		}
		if resync && ctx.Err() == nil {
			r.t.setConnected(nil)
		}
	}
}

// refresh returns the containers that could not be read.
func (r *refresher) refresh(ctx context.Context, ids []string) []string {
	errs := make([]error, len(ids))
	slots := make(chan struct{}, readers)
	var group sync.WaitGroup
	for n, id := range ids {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			errs[n] = r.t.refresh(ctx, id)
		})
	}
	group.Wait()
	var failed []string
	for n, err := range errs {
		if err != nil && ctx.Err() == nil {
			r.t.logger.Warn("cannot read a container after an event", "container", ids[n], "error", err)
			failed = append(failed, ids[n])
		}
	}
	return failed
}

// retryLater reads containers again after a pause.
func (r *refresher) retryLater(ctx context.Context, ids []string) {
	timer := time.AfterFunc(rereadPause, func() {
		r.mu.Lock()
		for _, id := range ids {
			r.pending[id] = true
		}
		r.mu.Unlock()
		r.wakeUp()
	})
	context.AfterFunc(ctx, func() { timer.Stop() })
}

// refresh reads one container and publishes it if it has changed.
func (t *target) refresh(ctx context.Context, container string) error {
	c, err := t.inspectSoon(ctx, container)
	switch {
	case sdk.CodeOf(err) == sdk.CodeNotFound:
		t.publishGone(container)
		return nil
	case err != nil:
		return err
	case !t.isOurs(c.ID, c.Name, c.Config.Labels):
		t.publishGone(container)
		return nil
	}
	if neverStarted(c) {
		return nil // Create is not complete yet
	}
	i, err := t.read(ctx, c)
	if err == nil {
		t.publish(container, i)
	}
	return err
}

// resync removes the remains of interrupted calls, and returns the ids of all current and previously known containers.
// The caller reads them one by one, so that an unreadable one does not affect the others.
func (t *target) resync(ctx context.Context) ([]string, error) {
	if err := t.sweep(ctx); err != nil {
		return nil, err
	}
	t.knownMu.Lock()
	ids := slices.Collect(maps.Keys(t.known))
	t.knownMu.Unlock()
	for _, cluster := range t.clusters() {
		there, err := t.containers(ctx, cluster)
		if err != nil {
			return nil, err
		}
		ids = append(ids, there...)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func (t *target) publish(container string, i sdk.Instance) {
	t.knownMu.Lock()
	before, was := t.known[container]
	t.known[container] = i
	t.knownMu.Unlock()
	if !was || before.State != i.State || before.Fingerprint != i.Fingerprint {
		t.Watchers.Changed(i)
	}
}

func (t *target) publishGone(container string) {
	t.knownMu.Lock()
	before, was := t.known[container]
	delete(t.known, container)
	t.knownMu.Unlock()
	t.checks.forget(container)
	t.comparisons.forget(container)
	if was {
		t.Watchers.Changed(destroyedInstance(before))
	}
}
