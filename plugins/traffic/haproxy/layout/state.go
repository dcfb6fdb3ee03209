package layout

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

// State is everything that the driver stores. The configuration file and the map file are generated from it.
type State struct {
	Format    int
	Configure *sdk.ConfigureRequest `json:",omitempty"` // without StateDir
	Owner     Owner                 // the process that was configured last
	Version   string                // of HAProxy, at the latest contact; empty: none yet
	Routes    map[string]*Route
	Removed   map[string]uint64 // generations with which routes were removed
	Gone      []*Route          // removed routes with requests in flight
}

// Owner is a process of the driver.
type Owner struct {
	PID   int
	Token string // different for each process; empty: no owner
}

// Route is a route with its backends and slots in HAProxy. It must not be modified once it is part of a saved state.
type Route struct {
	Spec     sdk.Route
	Name     string // as part of names in HAProxy
	Backends []Backend
	HasUsers bool `json:",omitempty"` // its UserFile exists

	derived derived
}

// Backend is one prepared pool of slots.
type Backend struct {
	Revision int // 0: free
	Slots    []Slot
	// Config is the route's configuration from when the revision got its first requests. A later revision may need other
	// checks, which must not apply to this one. nil: the route's current configuration.
	Config json.RawMessage `json:",omitempty"`
}

// Slot is one server line.
type Slot struct {
	ID      string    `json:",omitempty"` // the endpoint's; empty: free
	Wanted  string    `json:",omitempty"` // its address as the route has it
	Address string    `json:",omitempty"` // the same as IP:port
	Checked bool      `json:",omitempty"` // a check of HAProxy has succeeded once, so the server may start as up
	Leaves  time.Time `json:",omitzero"`  // the drain deadline of an endpoint that has left the route
	Left    time.Time `json:",omitzero"`  // when it left
	// Revision is that of an endpoint that has left; its backend may have another one by now.
	Revision int `json:",omitempty"`
	// Expires is the deadline of TCP connections and WebSockets, set when new ones go to another revision.
	Expires time.Time     `json:",omitzero"`
	Base    map[int]Count `json:",omitempty"` // by worker: the counters when the endpoint got the slot
	Carry   Count         `json:",omitzero"`  // its counters from workers that have ended
	Folded  []int         `json:",omitempty"` // the newest workers whose counts are in Carry
}

// Count has the counters of a server.
type Count struct {
	Requests, Errors uint64 // that have ended
	Served, Declined uint64 // answers that have begun
}

// Plus returns the sum of two counts.
func (c Count) Plus(d Count) Count {
	return Count{c.Requests + d.Requests, c.Errors + d.Errors, c.Served + d.Served, c.Declined + d.Declined}
}

// Since returns what was counted after an earlier reading.
func (c Count) Since(base Count) Count {
	since := func(now, before uint64) uint64 { return now - min(now, before) }
	return Count{
		since(c.Requests, base.Requests), since(c.Errors, base.Errors),
		since(c.Served, base.Served), since(c.Declined, base.Declined),
	}
}

// Free reports whether the slot has no endpoint.
func (s *Slot) Free() bool { return s.ID == "" }

// Leaving reports whether the endpoint is no longer part of the route, and drains.
func (s *Slot) Leaving() bool { return !s.Leaves.IsZero() }

// Serving reports whether the slot has an endpoint that is part of the route.
func (s *Slot) Serving() bool { return !s.Free() && !s.Leaving() }

// New is the state of a driver that has done nothing yet.
func New() State {
	return State{Format: Format, Routes: make(map[string]*Route), Removed: make(map[string]uint64)}
}

// Copy returns a shallow copy: routes can be added, replaced and removed there, but not modified.
func (s State) Copy() State {
	s.Removed, s.Routes, s.Gone = maps.Clone(s.Removed), maps.Clone(s.Routes), slices.Clone(s.Gone)
	return s
}

// Clone returns a deep copy, whose routes can be modified.
func (s State) Clone() State {
	next := s.Copy()
	for id, r := range s.Routes {
		next.Routes[id] = r.Clone()
	}
	for i, r := range s.Gone {
		next.Gone[i] = r.Clone()
	}
	return next
}

// Change replaces a route of the state, which may be a removed one, by a copy that can be modified, and returns the
// copy.
func (s State) Change(r *Route) *Route {
	next := r.Clone()
	if at := slices.Index(s.Gone, r); at >= 0 {
		s.Gone[at] = next
	} else {
		s.Routes[r.Spec.ID] = next
	}
	return next
}

// Reuse replaces routes of s that are equal to those of old by the old ones, whose derived values are cached. s must
// come from old.Clone.
func (s State) Reuse(old State) {
	for id, r := range s.Routes {
		if was := old.Routes[id]; was != nil && reflect.DeepEqual(was.Backends, r.Backends) &&
			reflect.DeepEqual(was.Spec, r.Spec) {
			s.Routes[id] = was
		}
	}
}

// Clone returns a copy whose backends and slots can be modified.
func (r *Route) Clone() *Route {
	next := &Route{Spec: r.Spec, Name: r.Name, Backends: slices.Clone(r.Backends), HasUsers: r.HasUsers}
	for i := range next.Backends {
		next.Backends[i].Slots = slices.Clone(next.Backends[i].Slots)
		for j := range next.Backends[i].Slots {
			slot := &next.Backends[i].Slots[j]
			slot.Base, slot.Folded = maps.Clone(slot.Base), slices.Clone(slot.Folded)
		}
	}
	return next
}

// BackendIndex returns the index of the revision's backend, or -1.
func (r *Route) BackendIndex(revision int) int {
	return slices.IndexFunc(r.Backends, func(b Backend) bool { return b.Revision == revision })
}

// Ordered are the routes in the order of their ids.
func (s State) Ordered() []*Route {
	var routes []*Route
	for _, id := range slices.Sorted(maps.Keys(s.Routes)) {
		routes = append(routes, s.Routes[id])
	}
	return routes
}

// Slots is how many slots there are in all.
func (s State) Slots() (n int) {
	for _, r := range s.Routes {
		for i := range r.Backends {
			n += len(r.Backends[i].Slots)
		}
	}
	return n
}

// Expired reports whether the deadline of the endpoint's long-lived connections has passed.
func (s *Slot) Expired(now time.Time) bool { return !s.Expires.IsZero() && now.After(s.Expires) }

// Draining returns the routes, removed ones too, with endpoints that drain, or with connections whose deadline has
// passed.
func (s State) Draining(now time.Time) (routes []*Route) {
	for _, r := range s.Routes {
		if r.isDraining() && r.isDrainingAt(now) {
			routes = append(routes, r)
		}
	}
	return append(routes, s.Gone...)
}

func (r *Route) isDrainingAt(now time.Time) bool {
	for i := range r.Backends {
		if slices.ContainsFunc(r.Backends[i].Slots, func(s Slot) bool { return s.Leaving() || s.Expired(now) }) {
			return true
		}
	}
	return false
}
