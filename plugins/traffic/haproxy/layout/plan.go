package layout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Sizes are the numbers of backends and slots that are prepared.
type Sizes struct {
	Pools int // backends of a route
	Slots int // slots of a backend, at least
}

// Place assigns backends and slots for a new spec of a route. Endpoints that are not in the spec begin to drain at now.
// addresses has the IP:port of every endpoint's address.
func Place(old *Route, spec sdk.Route, sizes Sizes, now time.Time, addresses map[string]string) *Route {
	r := &Route{Name: RouteName(spec.ID)}
	if old != nil {
		r = old.Clone()
	}
	r.Spec = spec
	wanted := make(map[int]sdk.Pool)
	for _, p := range spec.Pools {
		wanted[p.Revision] = p
	}
	for i := range r.Backends {
		b := &r.Backends[i]
		pool := wanted[b.Revision]
		for j := range b.Slots {
			if s := &b.Slots[j]; s.Serving() && !slices.Contains(pool.Endpoints, sdk.Endpoint{ID: s.ID, Address: s.Wanted}) {
				s.Left, s.Leaves, s.Revision = now, now.Add(spec.Drain), b.Revision
			}
		}
		if _, ok := wanted[b.Revision]; !ok {
			b.Revision = 0
		}
	}
	for _, pool := range spec.Pools {
		r.assignSlots(pool, sizes, addresses)
		r.configure(pool, weight(old, pool.Revision))
		r.setExpiry(pool, weight(old, pool.Revision), now)
	}
	for len(r.Backends) < sizes.Pools {
		r.Backends = append(r.Backends, Backend{Slots: make([]Slot, max(sizes.Slots, min(r.widest(), maxSpareSlots)))})
	}
	return r
}

// weight returns the previous weight of a revision's pool.
func weight(old *Route, revision int) int {
	if old == nil {
		return 0
	}
	for _, p := range old.Spec.Pools {
		if p.Revision == revision {
			return p.Weight
		}
	}
	return 0
}

// configure gives the route's configuration to the backend of a pool that gets its first requests, or all requests. If
// a pool without requests had another configuration, its endpoints must be checked again.
func (r *Route) configure(pool sdk.Pool, before int) {
	b := &r.Backends[r.BackendIndex(pool.Revision)]
	config := r.Spec.Config
	if len(config) == 0 {
		config = json.RawMessage("{}")
	}
	alone := !slices.ContainsFunc(r.Spec.Pools, func(p sdk.Pool) bool {
		return p.Weight > 0 && p.Revision != pool.Revision
	})
	if b.Config != nil && (pool.Weight == 0 || before > 0 && !alone) || bytes.Equal(b.Config, config) {
		return
	}
	if b.Config != nil && before == 0 {
		for j := range b.Slots {
			b.Slots[j].Checked = b.Slots[j].Checked && !b.Slots[j].Serving()
		}
	}
	b.Config = config
}

// setExpiry limits the long-lived connections of a revision that no longer gets new requests to the route's drain. Its
// ordinary requests continue for as long as the revision is kept.
func (r *Route) setExpiry(pool sdk.Pool, before int, now time.Time) {
	b := &r.Backends[r.BackendIndex(pool.Revision)]
	for j := range b.Slots {
		switch s := &b.Slots[j]; {
		case !s.Serving():
		case pool.Weight > 0:
			s.Expires = time.Time{}
		case before > 0:
			s.Expires = now.Add(r.Spec.Drain)
		}
	}
}

// maxSpareSlots bounds the slots of backends that are prepared and not in use.
const maxSpareSlots = 256

func (r *Route) widest() int {
	most := 0
	for i := range r.Backends {
		most = max(most, len(r.Backends[i].Slots))
	}
	return most
}

// assignSlots gives a slot to each endpoint of a pool.
func (r *Route) assignSlots(pool sdk.Pool, sizes Sizes, addresses map[string]string) {
	at := r.BackendIndex(pool.Revision)
	if at < 0 {
		at = r.freeBackend(len(pool.Endpoints), sizes)
	}
	b := &r.Backends[at]
	if b.Revision != pool.Revision {
		b.Revision, b.Config = pool.Revision, nil
	}
	var missing []sdk.Endpoint
	for _, e := range pool.Endpoints {
		if !slices.ContainsFunc(b.Slots, func(s Slot) bool { return s.ID == e.ID && s.Wanted == e.Address && !s.Leaving() }) {
			missing = append(missing, e)
		}
	}
	if short := len(missing) - b.free(); short > 0 {
		b.Slots = append(b.Slots, make([]Slot, slotsFor(len(b.Slots)+short, sizes.Slots)-len(b.Slots))...)
	}
	for j := range b.Slots {
		if len(missing) > 0 && b.Slots[j].Free() {
			e := missing[0]
			b.Slots[j] = Slot{ID: e.ID, Wanted: e.Address, Address: addresses[e.Address]}
			missing = missing[1:]
		}
	}
}

func (b *Backend) free() (n int) {
	for j := range b.Slots {
		if b.Slots[j].Free() {
			n++
		}
	}
	return n
}

// freeBackend returns the index of a backend for a new revision: an empty one that is large enough, else one with
// draining endpoints, else a new one.
func (r *Route) freeBackend(need int, sizes Sizes) int {
	best := -1
	for i := range r.Backends {
		b := &r.Backends[i]
		if b.Revision != 0 || b.free() < need {
			continue
		}
		if b.free() == len(b.Slots) {
			return i
		}
		if best < 0 {
			best = i
		}
	}
	if best >= 0 {
		return best
	}
	if len(r.Backends) >= sizes.Pools { // a larger backend costs the same as a new one: a reload
		for i := range r.Backends {
			if r.Backends[i].Revision == 0 {
				return i
			}
		}
	}
	r.Backends = append(r.Backends, Backend{Slots: make([]Slot, slotsFor(need, sizes.Slots))})
	return len(r.Backends) - 1
}

// slotsFor returns the size of a backend for a number of slots: an eighth more, so that it does not have to grow again
// soon.
func slotsFor(need, least int) int { return max(least, need+need/8) }

// Retire makes every endpoint of a removed route drain.
func Retire(r *Route, now time.Time, drain time.Duration) *Route {
	next := r.Clone()
	for i := range next.Backends {
		next.Backends[i].Revision = 0
		for j := range next.Backends[i].Slots {
			s := &next.Backends[i].Slots[j]
			if !s.Free() && (!s.Leaving() || s.Leaves.After(now.Add(drain))) {
				s.Left, s.Leaves = now, now.Add(drain)
			}
		}
	}
	return next
}

// Widen returns r with as many backends and slots as wide has.
func Widen(r, wide *Route) *Route {
	next := r.Clone()
	for i := range wide.Backends {
		if i >= len(next.Backends) {
			next.Backends = append(next.Backends, Backend{})
		}
		if b := &next.Backends[i]; len(b.Slots) < len(wide.Backends[i].Slots) {
			b.Slots = append(b.Slots, make([]Slot, len(wide.Backends[i].Slots)-len(b.Slots))...)
		}
	}
	return next
}

// EachSlot calls f for every slot, with the names of its backend and server.
func (r *Route) EachSlot(f func(backend, server string, b *Backend, s *Slot)) {
	for i := range r.Backends {
		name := r.BackendName(i)
		for j := range r.Backends[i].Slots {
			f(name, SlotName(j), &r.Backends[i], &r.Backends[i].Slots[j])
		}
	}
}

// String names the route in logs.
func (r *Route) String() string { return fmt.Sprintf("%s generation %d", r.Spec.ID, r.Spec.Generation) }
