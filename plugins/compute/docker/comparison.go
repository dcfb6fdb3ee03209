package docker

import (
	"context"
	"sync"
	"time"
)

// The engine's diff walks all files of a container, which can take minutes, and answers no other call for that
// container meanwhile. So it runs in the background, and a List does not wait for a slow one.
const (
	diffPatience = 3 * time.Second
	diffTimeout  = 10 * time.Minute
	// slowDiffsApart is the interval of slow comparisons, in lengths of one, unless a command was run.
	slowDiffsApart = 100
)

// comparisons has the latest comparison of the files of each container.
type comparisons struct {
	mu sync.Mutex
	of map[string]*comparison
}

// comparison is one run of fileChanges.
type comparison struct {
	container found // just before it
	began     time.Time
	before    fileDrift // the answer while it runs
	isStale   bool      // a command was run since it began; guarded by comparisons.mu

	ended  chan struct{}
	result fileDrift
	took   time.Duration
}

// fileDrift has the changed files of a container.
type fileDrift struct {
	changes []string
	unknown string // why there may be others
}

func (c *comparison) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// await reports whether the comparison has ended, or ends in time.
func (c *comparison) await(ctx context.Context) bool {
	select {
	case <-c.ended:
	case <-ctx.Done():
	case <-time.After(diffPatience - time.Since(c.began)):
	}
	return c.hasEnded()
}

func (c *comparisons) latest(container string) *comparison {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of[container]
}

// expire makes the next read of a container compare its files again.
func (c *comparisons) expire(container string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := c.of[container]; last != nil {
		last.isStale = true
	}
}

func (c *comparisons) forget(container string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.of, container)
}

// join returns the comparison that answers for a container. isNew: the caller must run it.
func (c *comparisons) join(container found) (run *comparison, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	run = &comparison{container: container, began: time.Now(), ended: make(chan struct{})}
	switch last := c.of[container.ID]; {
	case last == nil:
		run.before.unknown = "the engine is still comparing its files"
	case !last.hasEnded(), last.took >= diffPatience && !last.isStale && time.Since(last.began) < slowDiffsApart*last.took:
		return last, false
	default:
		run.before = last.result
	}

	if c.of == nil {
		c.of = map[string]*comparison{}
	}
	c.of[container.ID] = run
	return run, true
}

// compareFiles returns the drift of a container's files. If the engine is slow, that is the last known one, and Watch
// reports the next.
func (t *target) compareFiles(ctx context.Context, c found, rec record) fileDrift {
	entered := rec.Container == c.ID && !rec.Entered.IsZero()
	if !c.State.Running || !isImmutable(c) && !entered {
		return fileDrift{} // an ended instance is replaced anyway
	}

	if earlier := t.comparisons.latest(c.ID); earlier != nil {
		earlier.await(ctx) // it may miss a change that the caller knows of
	}
	run, isNew := t.comparisons.join(c)
	if isNew {
		t.Calls.Go(func() { t.runComparison(run) })
	}

	if !run.await(ctx) {
		return run.before
	}
	return run.result
}

func (t *target) runComparison(run *comparison) {
	changes, err := t.fileChanges(t.Calls.Context(), run.container)
	run.result, run.took = fileDrift{changes: changes}, time.Since(run.began)
	if err != nil {
		run.result = fileDrift{changes: run.before.changes, unknown: err.Error()}
	}

	close(run.ended)
	if run.took >= diffPatience {
		t.readSoon(run.container.ID)
	}
}

// inspectSoon is inspect for callers that read many containers. It does not wait for a slow comparison.
func (t *target) inspectSoon(ctx context.Context, container string) (found, error) {
	if run := t.comparisons.latest(container); run != nil && !run.await(ctx) {
		return run.container, nil
	}
	return t.inspect(ctx, container)
}
