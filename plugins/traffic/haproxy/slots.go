package haproxy

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// place is a slot with its names in HAProxy.
type place struct {
	backend, server string
	slot            *layout.Slot
}

func findPlaces(r *layout.Route, want func(*layout.Slot) bool) (places []place) {
	r.EachSlot(func(backend, server string, _ *layout.Backend, slot *layout.Slot) {
		if want(slot) {
			places = append(places, place{backend, server, slot})
		}
	})
	return places
}

// uncheckedPlaces returns the slots of a route whose endpoints have not passed a check yet.
func uncheckedPlaces(r *layout.Route) []place {
	return findPlaces(r, func(s *layout.Slot) bool { return s.Serving() && !s.Checked })
}

// placesLeftAt returns the slots whose endpoints began to drain at a time.
func placesLeftAt(r *layout.Route, at time.Time) []place {
	return findPlaces(r, func(s *layout.Slot) bool { return s.Leaving() && s.Left.Equal(at) })
}

// sendEach sends one command for each place.
func (p plane) sendEach(ctx context.Context, format string, places []place) error {
	commands := make([]string, len(places))
	for i, at := range places {
		commands[i] = fmt.Sprintf(format, at.backend, at.server)
	}
	answers, err := p.ask(ctx, commands...)
	if err != nil {
		return err
	}
	for i, answer := range answers {
		if answer != "" {
			return fmt.Errorf("HAProxy answers to %q: %s", commands[i], strings.TrimSpace(answer))
		}
	}
	return nil
}

// faults are the errors of slots that could not be filled.
type faults map[*layout.Slot]error

// fillSlots gives servers the addresses of their endpoints, and waits until HAProxy has checked each of them once. They
// get no requests yet: an enabled server counts as up until its first check, so it begins in the state drain.
func (p plane) fillSlots(ctx context.Context, places []place) (faults, error) {
	if len(places) == 0 {
		return nil, nil
	}
	rows, err := servers(ctx, p.master, p.pid, backendsOf(places)...)
	if err != nil {
		return nil, err
	}
	var commands []string
	for _, at := range places {
		row, ok := rows[[2]string{at.backend, at.server}]
		if !ok {
			return nil, fmt.Errorf("HAProxy has no server %s/%s, though it has loaded the configuration with it",
				at.backend, at.server)
		}
		if at.slot.Base == nil { // a new endpoint; one whose server was disabled manually keeps its counters
			at.slot.Base = map[int]layout.Count{p.pid: countOf(row, row.Total)}
		}
		name := at.backend + "/" + at.server
		if !row.Maintenance() {
			commands = append(commands, "set server "+name+" state maint")
		}
		if row.Address != at.slot.Address {
			host, port, err := net.SplitHostPort(at.slot.Address)
			if err != nil {
				return nil, err
			}
			commands = append(commands, fmt.Sprintf("set server %s addr %s port %s", name, host, port))
		}
		commands = append(commands, "set server "+name+" state drain")
	}
	if _, err := p.ask(ctx, commands...); err != nil {
		// HAProxy also answers when it has changed an address; awaitChecks verifies the result
		return nil, err
	}
	if err := p.clearLatencies(ctx, rows, places); err != nil {
		return nil, err
	}
	return p.awaitChecks(ctx, places)
}

func backendsOf(places []place) (backends []string) {
	for _, at := range places {
		if len(backends) == 0 || backends[len(backends)-1] != at.backend {
			backends = append(backends, at.backend)
		}
	}
	return backends
}

// clearLatencies clears the latencies of the endpoints that had the slots before.
func (p plane) clearLatencies(ctx context.Context, rows table, places []place) error {
	for _, backend := range backendsOf(places) {
		var used []int
		for _, at := range places {
			if at.backend == backend && rows[[2]string{backend, at.server}].Total > 0 {
				used = append(used, layout.SlotIndex(at.server))
			}
		}
		if len(used) == 0 {
			continue
		}
		answers, err := p.ask(ctx, "show table "+backend)
		if err != nil {
			return err
		}
		var commands []string
		for _, slot := range used {
			for _, key := range layout.Keys(socket.Rates(answers[0]), slot) {
				commands = append(commands, fmt.Sprintf("clear table %s key %d", backend, key))
			}
		}
		if _, err := p.ask(ctx, commands...); err != nil {
			return err
		}
	}
	return nil
}

// awaitChecks waits until each server has been checked since it was enabled.
func (p plane) awaitChecks(ctx context.Context, places []place) (faults, error) {
	interval := max(p.target.settings.CheckInterval, time.Duration(len(places))*time.Millisecond)
	end := time.Now().Add(3*interval + 2*p.target.settings.ConnectTimeout + 2*time.Second)
	found := make(faults)
	// The more rows there are, the less often they are read.
	rest := time.Duration(len(places)) * 100 * time.Microsecond
	pause := retry.Backoff{First: max(checkPoll/8, rest), Most: max(checkPoll, rest)}
	for {
		rows, err := servers(ctx, p.master, p.pid, backendsOf(places)...)
		if err != nil {
			return nil, err
		}
		late := time.Now().After(end)
		places = slices.DeleteFunc(slices.Clone(places), func(at place) bool {
			row := rows[[2]string{at.backend, at.server}]
			at.slot.Checked = row.Up()
			if row.Address != at.slot.Address {
				found[at.slot] = fmt.Errorf("HAProxy's server %s/%s has address %s instead of %s",
					at.backend, at.server, row.Address, at.slot.Address)
			} else if !row.Up() && !row.Down() {
				if !late {
					return false
				}
				found[at.slot] = errUnchecked
			}
			return true
		})
		if len(places) == 0 {
			return found, nil
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// checkPoll is the pause between two reads of check results. The first pauses are shorter, because many checks end at
// once.
const checkPoll = 25 * time.Millisecond

var errUnchecked = sdk.Unavailable(time.Second,
	"HAProxy has not checked the new instances in time: it is overloaded, or the checks time out")

// cause returns the cause of the end of ctx, or err if ctx has not ended.
func cause(ctx context.Context, err error) error {
	if c := context.Cause(ctx); c != nil {
		return c
	}
	return err
}

// checkAvailable refuses a change after which a pool with requests has no instance that is up, unless that is already
// so.
func (p plane) checkAvailable(ctx context.Context, before, after *layout.Route) error {
	if before == nil {
		return nil
	}
	rows, err := p.servers(ctx, after)
	if err != nil {
		return unavailable(err)
	}
	if !isServing(before, rows) {
		return nil
	}
	if err := p.markUnreachable(ctx, before, after, rows); err != nil {
		return unavailable(err)
	}
	for _, pool := range after.Spec.Pools {
		if pool.Weight == 0 || len(pool.Endpoints) == 0 || hasInstanceUp(after, pool.Revision, rows) {
			continue
		}
		if weightOf(before, pool.Revision) > 0 && !hasInstanceUp(before, pool.Revision, rows) {
			continue
		}
		return sdk.Conflict(
			"revision %d would get requests, and according to HAProxy none of its %d instances is up: %s; nothing was changed",
			pool.Revision, len(pool.Endpoints), describeChecks(after, pool.Revision, rows))
	}
	return nil
}

func weightOf(r *layout.Route, revision int) int {
	for _, p := range r.Spec.Pools {
		if p.Revision == revision {
			return p.Weight
		}
	}
	return 0
}

// isServing reports whether the route has an instance that is up and gets requests.
func isServing(r *layout.Route, rows table) bool {
	for _, p := range r.Spec.Pools {
		if p.Weight > 0 && hasInstanceUp(r, p.Revision, rows) {
			return true
		}
	}
	return false
}

func hasInstanceUp(r *layout.Route, revision int, rows table) bool {
	found := false
	r.EachSlot(func(backend, server string, b *layout.Backend, s *layout.Slot) {
		row := rows[[2]string{backend, server}]
		found = found || b.Revision == revision && s.Serving() && row.Address == s.Address && row.Up()
	})
	return found
}

// describeChecks lists the check results of a revision's first instances.
func describeChecks(r *layout.Route, revision int, rows table) string {
	var list []string
	r.EachSlot(func(backend, server string, b *layout.Backend, s *layout.Slot) {
		if b.Revision == revision && s.Serving() && len(list) < 3 {
			row := rows[[2]string{backend, server}]
			list = append(list, fmt.Sprintf("%s at %s is %s (%s)", s.ID, s.Wanted, row.Status, row.Check))
		}
	})
	return strings.Join(list, ", ")
}
