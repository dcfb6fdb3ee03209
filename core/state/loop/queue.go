package loop

import (
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// Step does the work for one key of a Queue, such as the name of a service. cause is the newest record for which the
// key was added.
type Step func(ctx context.Context, key string, cause uint64) (Result, error)

// Result says when a key needs its next step.
type Result struct {
	Next time.Duration // the time until the next step, unless the key is added before; 0: none
	More bool          // the step has left work for the next one, which follows at once
	Rest time.Duration // the shortest time until the next step
	Gone bool          // the key's object does not exist, so the queue forgets it
}

// Queue is for a loop whose objects must not wait for each other: its rounds only add keys, and workers take the steps.
// Each key has its own timer and back-off. It is in the queue once, and never with two workers.
type Queue struct {
	term  *Term
	step  Step
	ready chan struct{} // readable while order may have a key

	mu     sync.Mutex
	closed bool
	items  map[string]*item
	order  []string // ready for a worker
}

type item struct {
	dirty   bool   // it needs a step
	cause   uint64 // the newest record that made it dirty
	queued  bool   // it is in order, or a timer will put it there
	running bool
	backoff retry.Backoff
	after   time.Time // it rests until then
	rest    *time.Timer
	alarm   *time.Timer
}

// NewQueue starts the workers of a queue. They end with the term. A failed step is repeated with the loop's back-off.
func (t *Term) NewQueue(workers int, step Step) *Queue {
	q := &Queue{term: t, step: step, ready: make(chan struct{}, workers), items: map[string]*item{}}
	for range workers {
		t.Jobs.group.Go(func() { q.work(t.Jobs.ctx) })
	}
	context.AfterFunc(t.Jobs.ctx, q.close)
	return q
}

// Add asks for a step for a key, because of the record cause; 0: of none.
func (q *Queue) Add(key string, cause uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it := q.items[key]
	if it == nil {
		it = &item{backoff: q.term.loop.Retry}
		q.items[key] = it
	}
	it.dirty = true
	it.cause = max(it.cause, cause)
	q.schedule(key, it)
}

// work takes one step after the other, until ctx ends.
func (q *Queue) work(ctx context.Context) {
	for q.term.canAct(ctx) {
		key, cause, ok := q.pop()
		if !ok {
			select {
			case <-q.ready:
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		result, err := q.step(ctx, key, cause)
		if ctx.Err() != nil {
			return
		}
		q.term.counters.count(began, err)
		if err != nil {
			q.term.Log.Warn("a step has failed, retrying", "for", key, "in", q.failed(key), "error", err)
			continue
		}
		q.done(key, result)
	}
}

// schedule adds a dirty key to order, now or after its rest.
func (q *Queue) schedule(key string, it *item) {
	if q.closed || it.queued || it.running || !it.dirty {
		return
	}
	it.queued = true
	if rest := time.Until(it.after); rest > 0 {
		it.rest = time.AfterFunc(rest, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.push(key)
		})
		return
	}
	q.push(key)
}

func (q *Queue) push(key string) {
	q.order = append(q.order, key)
	q.signal()
}

func (q *Queue) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

func (q *Queue) pop() (key string, cause uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.order) == 0 || q.closed {
		return "", 0, false
	}
	key, q.order = q.order[0], q.order[1:]
	it := q.items[key]
	it.queued, it.dirty, it.running = false, false, true
	if len(q.order) > 0 {
		q.signal() // for the next worker
	}
	return key, it.cause, true
}

// done returns a key after a successful step.
func (q *Queue) done(key string, result Result) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it := q.items[key]
	it.running, it.dirty = false, it.dirty || result.More
	it.backoff.Reset()
	if result.Gone && !it.dirty {
		stopTimer(it.alarm)
		delete(q.items, key)
		return
	}
	if result.Rest > 0 {
		it.after = time.Now().Add(result.Rest)
	}
	if result.Next != 0 && !q.closed {
		stopTimer(it.alarm)
		it.alarm = time.AfterFunc(result.Next, func() { q.Add(key, 0) })
	}
	q.schedule(key, it)
}

// failed returns a key after a failed step, and says when its next step is.
func (q *Queue) failed(key string) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	it := q.items[key]
	delay := it.backoff.Next()
	it.running, it.dirty, it.after = false, true, time.Now().Add(delay)
	q.schedule(key, it)
	return delay
}

// close stops all timers.
func (q *Queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, it := range q.items {
		stopTimer(it.rest)
		stopTimer(it.alarm)
	}
}

func stopTimer(timer *time.Timer) {
	if timer != nil {
		timer.Stop()
	}
}
