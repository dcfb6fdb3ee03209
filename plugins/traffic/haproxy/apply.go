package haproxy

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// Apply implements sdk.Traffic. It checks the route by itself at once, and then submits it: calls that wait together
// are applied together.
func (d *Driver) Apply(ctx context.Context, spec sdk.Route) error {
	if err := validateRoute(spec); err != nil {
		return err
	}
	if _, err := decodeRoute(spec.Config); err != nil {
		return err
	}
	addresses, err := resolveAddresses(ctx, spec.Pools)
	if err != nil {
		return err
	}
	return d.submit(ctx, &request{spec: spec, addresses: addresses})
}

// checkGeneration refuses an older generation (I7) and recognises the one that is in effect.
func checkGeneration(state layout.State, spec sdk.Route) (repeated bool, err error) {
	changed, err := routing.CheckApply(spec.ID, spec.Generation, appliedGeneration(state, spec.ID), state.Removed[spec.ID])
	return !changed && err == nil, err
}

// appliedGeneration is that of a route; 0 if there is none.
func appliedGeneration(state layout.State, id string) uint64 {
	if r := state.Routes[id]; r != nil {
		return r.Spec.Generation
	}
	return 0
}

// change brings requests for different routes into the state, as one step.
type change struct {
	before, next layout.State
	at           time.Time
	requests     []*request // those whose routes next has
	refused      []refusal
	detached     bool
}

// detach makes the change continue when all its callers have given up, because a reload is expensive. A caller that
// repeats its request finds the route in effect.
func (c *change) detach(ctx context.Context) context.Context {
	c.detached = true
	for _, r := range c.requests {
		r.detach()
	}
	return context.WithoutCancel(ctx)
}

type refusal struct {
	request *request
	reason  error
}

// newChange adds the requested routes to the state. A request for a generation that is in effect already is answered at
// once.
func (d *Driver) newChange(ctx context.Context, t *target, all []*request) *change {
	var repeated []*request
	c := &change{at: time.Now()}
	for _, r := range all {
		switch again, err := checkGeneration(d.store.state(), r.spec); {
		case err != nil:
			r.answer(err)
		case again:
			repeated = append(repeated, r)
		default:
			c.requests = append(c.requests, r)
		}
	}
	if len(repeated) > 0 {
		err := d.noteHealth(d.converge(ctx))
		for _, r := range repeated {
			r.answer(err)
		}
	}
	c.before = d.store.state()
	c.next = c.before.Copy()
	c.requests = slices.DeleteFunc(c.requests, func(r *request) bool {
		err := checkConflicts(c.next.Routes, r.spec)
		if err == nil {
			err = t.placeCertificate(r.spec.TLS)
		}
		hasUsers := false
		if err == nil {
			hasUsers, err = t.placeUsers(r.spec.Filters)
		}
		if err != nil {
			r.answer(err)
			return true
		}
		c.placeRoute(t, r)
		c.next.Routes[r.spec.ID].HasUsers = hasUsers
		return false
	})
	return c
}

func (c *change) placeRoute(t *target, r *request) {
	id := r.spec.ID
	old := c.next.Routes[id]
	if old == nil { // it may have been removed and still have requests in flight
		name := layout.RouteName(id)
		if at := slices.IndexFunc(c.next.Gone, func(r *layout.Route) bool { return r.Name == name }); at >= 0 {
			old = c.next.Gone[at]
			c.next.Gone = slices.Delete(c.next.Gone, at, at+1)
		}
	}
	c.next.Routes[id] = layout.Place(old, r.spec, t.sizes, c.at, r.addresses)
	delete(c.next.Removed, id)
}

// applyChange brings requests into effect, in this order: reload HAProxy if its configuration needs another shape; fill
// slots with the new endpoints and wait for HAProxy's checks of them; refuse changes that would leave users without an
// instance; save the state; switch the map; drain endpoints that have left. A failure before the state is saved leaves
// everything as it was.
func (d *Driver) applyChange(ctx context.Context, t *target, c *change) error {
	postponed := c.postponeFilters()
	p, err := d.loadShape(ctx, t, c, &c.before)
	if err != nil {
		d.restore(t, c.before)
		return err
	}
	if c.detached {
		ctx = context.WithoutCancel(ctx)
	}
	if err := c.fill(ctx, p); err != nil {
		d.restore(t, c.before)
		return unavailable(err)
	}

	if c.resumeFilters(postponed) {
		p, err = d.loadShape(ctx, t, c, &c.next)
		if err != nil {
			d.restore(t, c.before)
			return err
		}
	}

	if len(c.requests) == 0 {
		d.restore(t, c.next)
		return nil
	}
	// HAProxy may restart at any time, before or after the map is switched, and then reads these files.
	err = t.writeConfig(t.renderer.Render(c.staged()))
	if err == nil {
		err = d.store.save(c.next)
	}
	if err != nil {
		d.restore(t, c.before)
		return err
	}
	// The new state is saved, so HAProxy must get it even if the caller gives up now.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	if err := p.commitMap(ctx, c.next); err != nil {
		return unavailable(err)
	}
	var left []place
	for _, r := range c.requests {
		left = append(left, placesLeftAt(c.next.Routes[r.spec.ID], c.at)...)
	}
	if err := p.sendEach(ctx, "set server %s/%s state drain", left); err != nil {
		return unavailable(err)
	}
	return nil
}

// postponeFilters leaves their old filters to the routes that get both other filters and other pools, and returns these
// routes as they were requested. Such filters must be loaded together with the new map, when the new endpoints are
// ready. Otherwise the old revision would answer without its guards for a moment.
func (c *change) postponeFilters() map[string]*layout.Route {
	postponed := map[string]*layout.Route{}
	for _, r := range c.requests {
		old, next := c.before.Routes[r.spec.ID], c.next.Routes[r.spec.ID]
		if old == nil || old.Spec.Protocol != r.spec.Protocol {
			continue
		}
		if !reflect.DeepEqual(old.Spec.Filters, r.spec.Filters) && !reflect.DeepEqual(old.Spec.Pools, r.spec.Pools) {
			postponed[r.spec.ID] = next
			c.setFilters(old)
		}
	}
	return postponed
}

// resumeFilters gives the postponed filters to the routes that were not refused, and reports whether there are any.
func (c *change) resumeFilters(postponed map[string]*layout.Route) (some bool) {
	for _, r := range c.requests {
		if requested := postponed[r.spec.ID]; requested != nil {
			c.setFilters(requested)
			some = true
		}
	}
	return some
}

// setFilters gives a route of the change the filters of another version of it.
func (c *change) setFilters(from *layout.Route) {
	route := c.next.Change(c.next.Routes[from.Spec.ID])
	route.Spec.Filters, route.HasUsers = from.Spec.Filters, from.HasUsers
}

// fill makes new endpoints ready, and refuses the requests for which that fails.
func (c *change) fill(ctx context.Context, p plane) error {
	places := make(map[*request][]place, len(c.requests))
	var all []place
	for _, r := range c.requests {
		places[r] = uncheckedPlaces(c.next.Routes[r.spec.ID])
		all = append(all, places[r]...)
	}
	faults, err := p.fillSlots(ctx, all)
	if err != nil {
		return err
	}
	reasons := make([]error, len(c.requests))
	var gates sync.WaitGroup
	for i, r := range c.requests {
		for _, at := range places[r] {
			if reasons[i] == nil {
				reasons[i] = faults[at.slot]
			}
		}
		if old := c.before.Routes[r.spec.ID]; old != nil && reasons[i] == nil {
			gates.Go(func() { reasons[i] = p.checkAvailable(ctx, old, c.next.Routes[r.spec.ID]) })
		}
	}
	gates.Wait()
	if cut := slices.IndexFunc(reasons, func(err error) bool { return errors.Is(err, socket.ErrCut) }); cut >= 0 {
		return reasons[cut] // HAProxy was reloaded during the change, which is repeated; no request is refused
	}
	all = all[:0]
	var kept []*request
	for i, r := range c.requests {
		if reasons[i] != nil {
			refused := c.next.Routes[r.spec.ID]
			c.refuse(r, reasons[i])
			if old := c.next.Routes[r.spec.ID]; old != nil { // so that the next attempt needs no further reload
				c.next.Routes[r.spec.ID] = layout.Widen(old, refused)
			}
			continue
		}
		kept, all = append(kept, r), append(all, places[r]...)
	}
	c.requests = kept
	return p.sendEach(ctx, "set server %s/%s state ready", all)
}

// refuseMatching refuses the requests whose listener or route has an error, and reports whether there were any.
func (c *change) refuseMatching(wrong map[layout.Subject]error) (some bool) {
	c.requests = slices.DeleteFunc(c.requests, func(r *request) bool {
		reason := cmp.Or(wrong[layout.Subject{Listener: r.spec.Listen}], wrong[layout.Subject{Route: r.spec.ID}])
		if reason != nil {
			c.refuse(r, reason)
			some = true
		}
		return reason != nil
	})
	return some
}

// refuse takes a request out of the change.
func (c *change) refuse(r *request, reason error) {
	id := r.spec.ID
	c.refused = append(c.refused, refusal{r, unavailable(reason)})
	if old := c.before.Routes[id]; old != nil {
		c.next.Routes[id] = old
		return
	}
	delete(c.next.Routes, id)
	if removed, ok := c.before.Removed[id]; ok {
		c.next.Removed[id] = removed
	}
	others := func(gone *layout.Route) bool { return gone.Spec.ID != id }
	c.next.Gone = slices.DeleteFunc(c.next.Gone, func(gone *layout.Route) bool { return !others(gone) })
	c.next.Gone = append(c.next.Gone, slices.DeleteFunc(slices.Clone(c.before.Gone), others)...)
}

// staged is the state while the change is prepared: endpoints that this change removes are still in it.
func (c *change) staged() layout.State {
	s := c.next.Copy()
	for _, r := range c.requests {
		route := s.Routes[r.spec.ID].Clone()
		route.EachSlot(func(_, _ string, _ *layout.Backend, slot *layout.Slot) {
			if slot.Leaving() && slot.Left.Equal(c.at) {
				slot.Left, slot.Leaves = time.Time{}, time.Time{}
			}
		})
		s.Routes[r.spec.ID] = route
	}
	return s
}

// restore brings HAProxy and the files back to a state.
func (d *Driver) restore(t *target, state layout.State) {
	ctx, cancel := context.WithTimeout(d.ctx, restoreTimeout)
	defer cancel()
	err := d.store.save(state)
	if err == nil {
		t.forgetKnown()
		err = t.writeFiles(state)
	}
	if err == nil {
		err = d.converge(ctx)
	}
	if err != nil {
		d.logger.Warn("cannot undo a failed change yet, retrying", "error", err)
	}
	d.wakeBackground()
}

const (
	restoreTimeout = 10 * time.Second
	commitTimeout  = 10 * time.Second
)
