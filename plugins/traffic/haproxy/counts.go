package haproxy

import (
	"context"
	"slices"
	"sync"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// counts has the latest counters of each server in each worker. They are kept because a worker's counters are lost when
// it ends.
type counts struct {
	mu   *sync.Mutex
	seen map[countKey]map[int]layout.Count
}

type countKey struct{ backend, server, id, address string }

func newCounts() counts { return counts{new(sync.Mutex), make(map[countKey]map[int]layout.Count)} }

func keyOf(at place) countKey { return countKey{at.backend, at.server, at.slot.ID, at.slot.Address} }

// record stores one worker's counters of a slot.
func (c counts) record(at place, pid int, row socket.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := keyOf(at)
	if c.seen[key] == nil {
		c.seen[key] = make(map[int]layout.Count)
	}
	ended := row.Total - min(row.Total, uint64(row.Sessions))
	last := c.seen[key][pid]
	c.seen[key][pid] = last.Plus(countOf(row, ended).Since(last)) // no counter falls
}

// countOf returns the counters of a server at which some requests have ended.
func countOf(row socket.Server, ended uint64) layout.Count {
	// HAProxy 2.6 counts a reset by the server as two errors. But no server fails more requests than it has had.
	failed := min(row.Errors, row.Total)

	count := layout.Count{Requests: ended, Errors: failed, Served: row.Served, Declined: row.Declined}
	if row.IsTCP { // HAProxy does not count which connections had an answer
		count.Served = row.Total - failed
	}
	return count
}

// outcomesOf derives the outcomes from the counters of an endpoint. HAProxy does not count when clients have left, so
// all requests that have ended without an answer are cancelled.
func outcomesOf(count layout.Count, inFlight int) *sdk.Outcomes {
	open := uint64(inFlight) //nolint:gosec // it is not negative
	rest := count.Requests + open
	take := func(most uint64) uint64 {
		taken := min(most, rest)
		rest -= taken
		return taken
	}

	// HAProxy counts a request twice if it has an interim answer, or fails after its head. So the order matters.
	var o sdk.Outcomes
	o.Failed = take(count.Errors)
	o.Declined = take(count.Declined)
	o.Served = take(count.Served)
	o.Waiting = take(open)
	o.Cancelled = rest
	return &o
}

// total sums an endpoint's counters over all workers, since it joined the route.
func (c counts) total(at place) layout.Count {
	c.mu.Lock()
	defer c.mu.Unlock()
	sum := at.slot.Carry
	for pid, seen := range c.seen[keyOf(at)] {
		if slices.Contains(at.slot.Folded, pid) {
			continue
		}
		sum = sum.Plus(seen.Since(at.slot.Base[pid]))
	}
	return sum
}

// recordCounts stores the counters of all workers, as far as they can be read.
func (d *Driver) recordCounts(ctx context.Context, t *target) {
	procs, err := t.master().Processes(ctx)
	if err != nil {
		return
	}
	state := d.store.state()
	routes := append(state.Ordered(), state.Gone...)
	all, err := t.readServers(ctx, procs, routes)
	if err != nil {
		return
	}
	for _, r := range routes {
		for _, at := range findPlaces(r, func(s *layout.Slot) bool { return !s.Free() }) {
			d.observeEndpoint(at, all)
		}
	}
}

// saveCounts writes the counters of ended workers into the state file, for the next process, and gives up this
// process's claim to the state.
func (d *Driver) saveCounts(ctx context.Context) error {
	t, unlock, err := d.lock(ctx)
	if err != nil {
		return nil // never configured, or closed before
	}
	defer unlock()
	if p, err := t.plane(ctx); err == nil { // without HAProxy there is nothing to add
		next := d.store.state().Clone()
		if d.counts.foldEnded(ctx, p, next) {
			if err := d.store.save(next); err != nil {
				return err
			}
		}
	}
	return d.store.release()
}

// foldEnded moves the counters of ended workers into the state, and drops those of endpoints that no longer exist. It
// reports whether the state has changed.
func (c counts) foldEnded(ctx context.Context, p plane, next layout.State) (changed bool) {
	procs, err := p.master.Processes(ctx)
	if err != nil {
		return false
	}
	live := make(map[int]bool)
	for _, w := range procs.Workers {
		live[w.PID] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	known := make(map[countKey]bool)
	for _, r := range append(next.Ordered(), next.Gone...) {
		for _, at := range findPlaces(r, func(s *layout.Slot) bool { return !s.Free() }) {
			key := keyOf(at)
			known[key] = true
			changed = c.foldSlot(key, at.slot, live) || changed
		}
	}
	for key := range c.seen {
		if !known[key] {
			delete(c.seen, key)
		}
	}
	return changed
}

// foldSlot adds the counters of ended workers to a slot. They stay in memory for one more round, because a concurrent
// Observe may still use the previous state.
func (c counts) foldSlot(key countKey, slot *layout.Slot, live map[int]bool) (changed bool) {
	var folded []int
	for pid, seen := range c.seen[key] {
		switch {
		case live[pid]:
		case slices.Contains(slot.Folded, pid):
			delete(c.seen[key], pid)
		default:
			slot.Carry = slot.Carry.Plus(seen.Since(slot.Base[pid]))
			folded = append(folded, pid)
		}
	}
	changed = len(folded) > 0 || len(slot.Folded) > 0
	slot.Folded = folded
	return changed
}
