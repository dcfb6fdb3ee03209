package patroni

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	writeEvery    = 100 * time.Millisecond
	steadyWrites  = 30                     // so many acknowledged writes in a row end an event
	shortestPause = 500 * time.Millisecond // between two acknowledgements
)

const numbersQuery = "select string_agg(number::text, ' ') from orders"

var errUnanswered = errors.New("a write has no answer yet")

// write is one insert. Its number is its index.
type write struct {
	answered time.Time
	err      error // nil: it is acknowledged
}

// Writer inserts ten numbers a second into the table orders, through each machine that has power in turn. It keeps
// its own list of those that were acknowledged.
type Writer struct {
	site    *Site
	pools   []*sql.DB // by machine
	stop    context.CancelFunc
	running sync.WaitGroup
	open    sync.RWMutex // each insert holds it for reading

	mu      sync.Mutex
	writes  []write
	counted int // the number of writes of earlier events
}

// StartWriter empties the table, and returns when writes succeed. Call Stop at the end, unless it fails.
func (s *Site) StartWriter(ctx context.Context) (*Writer, error) {
	if _, err := s.Query(ctx, "delete from orders"); err != nil {
		return nil, err
	}

	w := &Writer{site: s}
	for _, m := range s.Machines[:Size] {
		pool, err := s.connect(s.URL(m), timeout)
		if err != nil {
			return nil, err
		}
		pool.SetMaxIdleConns(1)
		w.pools = append(w.pools, pool)
	}

	ctx, w.stop = context.WithCancel(ctx)
	w.running.Go(func() { w.run(ctx) })
	if _, err := w.Measure(ctx); err != nil {
		w.Stop()
		return nil, err
	}
	return w, nil
}

// Measure returns the cost of one event to a writer of its own.
func (s *Site) Measure(ctx context.Context, event func(context.Context) error) (Cost, error) {
	w, err := s.StartWriter(ctx)
	if err != nil {
		return Cost{}, err
	}
	defer w.Stop()

	if err := event(ctx); err != nil {
		return Cost{}, err
	}
	return w.Measure(ctx)
}

// Stop ends the writes.
func (w *Writer) Stop() {
	w.stop()
	w.running.Wait()
	for _, pool := range w.pools {
		_ = pool.Close() // its machine may be off
	}
}

func (w *Writer) run(ctx context.Context) {
	next := 0
	for tick := time.Tick(writeEvery); ctx.Err() == nil; <-tick {
		for range Size {
			next = (next + 1) % Size
			if !w.site.Machines[next].IsOff() {
				break
			}
		}

		pool := w.pools[next]
		w.running.Go(func() { w.insert(context.WithoutCancel(ctx), pool) })
	}
}

func (w *Writer) insert(ctx context.Context, pool *sql.DB) {
	w.open.RLock()
	defer w.open.RUnlock()

	w.mu.Lock()
	number := len(w.writes)
	w.writes = append(w.writes, write{err: errUnanswered})
	w.mu.Unlock()

	// The pool itself would repeat the statement on another connection.
	conn, err := pool.Conn(ctx)
	if err == nil {
		_, err = conn.ExecContext(ctx, fmt.Sprintf("insert into orders values (%d)", number))
		_ = conn.Close() // it returns to the pool, unless it is broken
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes[number] = write{answered: time.Now(), err: err}
}

func (w *Writer) list() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.writes)
}

// Cost is what the writer has seen of an event.
type Cost struct {
	Writes   int
	Failures []error
	Pauses   []time.Duration // without any acknowledgement
}

// Outage returns the sum of the pauses.
func (c Cost) Outage() (sum time.Duration) {
	for _, pause := range c.Pauses {
		sum += pause
	}
	return sum
}

func (c Cost) String() string {
	return fmt.Sprintf("%d of %d writes failed, pauses %v", len(c.Failures), c.Writes, c.Pauses)
}

// Measure waits until all writes succeed again, and returns the cost since its last call. It fails if the table lacks
// any write that was ever acknowledged.
func (w *Writer) Measure(ctx context.Context) (Cost, error) {
	writes, err := w.awaitSteady(ctx)
	if err != nil {
		return Cost{}, err
	}

	// The last write of the previous event was acknowledged, and a pause can begin with it.
	cost := costOf(writes[max(0, w.counted-1):])
	cost.Writes, w.counted = len(writes)-w.counted, len(writes)

	var stored string
	err = await(ctx, "the stored numbers", func() (err error) {
		stored, err = w.site.Query(ctx, numbersQuery)
		return err
	})
	if err != nil {
		return cost, err
	}
	return cost, checkStored(writes, stored)
}

// awaitSteady waits for steadyWrites new acknowledgements in a row, and returns all writes up to those.
func (w *Writer) awaitSteady(ctx context.Context) (writes []write, err error) {
	earlier := len(w.list())
	err = await(ctx, "a database that takes every write", func() error {
		writes = w.list()
		if open := slices.IndexFunc(writes, func(w write) bool { return w.answered.IsZero() }); open >= 0 {
			writes = writes[:open]
		}
		if len(writes) < earlier+steadyWrites {
			return errUnanswered
		}
		return cmp.Or(costOf(writes[len(writes)-steadyWrites:]).Failures...)
	})
	return writes, err
}

func costOf(writes []write) (cost Cost) {
	var times []time.Time
	for _, w := range writes {
		if w.err != nil {
			cost.Failures = append(cost.Failures, w.err)
		} else {
			times = append(times, w.answered)
		}
	}

	slices.SortFunc(times, time.Time.Compare)
	for i := 1; i < len(times); i++ {
		if gap := times[i].Sub(times[i-1]); gap >= shortestPause {
			cost.Pauses = append(cost.Pauses, gap.Round(10*time.Millisecond))
		}
	}
	return cost
}

// Moment is the writer's list at a time at which no insert was under way.
type Moment struct {
	Time   time.Time
	writes []write
}

// Mark returns the current moment. The inserts go on at once.
func (w *Writer) Mark() Moment {
	w.open.Lock()
	defer w.open.Unlock()
	return Moment{Time: time.Now(), writes: w.list()}
}

// CheckIsAt fails if the table lacks a write that was acknowledged before a moment, or has a later one. An earlier one
// that failed may be there.
func (s *Site) CheckIsAt(ctx context.Context, m Moment) error {
	later, err := s.Query(ctx, fmt.Sprint(numbersQuery, " where number >= ", len(m.writes)))
	if err != nil {
		return err
	}
	if later != "" {
		return fmt.Errorf("the table has writes from after %s: %s", m.Time, later)
	}

	stored, err := s.Query(ctx, numbersQuery)
	if err != nil {
		return err
	}
	return checkStored(m.writes, stored)
}

// ErrLost says that the table lacks an acknowledged write.
var ErrLost = errors.New("acknowledged writes are lost")

func checkStored(writes []write, numbers string) error {
	stored := map[string]bool{}
	for number := range strings.FieldsSeq(numbers) {
		stored[number] = true
	}

	var lost []int
	for number, w := range writes {
		if w.err == nil && !stored[strconv.Itoa(number)] {
			lost = append(lost, number)
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%d %w: %v", len(lost), ErrLost, lost)
	}
	return nil
}
