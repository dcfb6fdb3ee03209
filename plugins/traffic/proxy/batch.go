package proxy

import (
	"maps"
	"net"

	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/state"
	"github.com/instarhq/instar/sdk"
)

// request is an Apply or a Remove of one route.
type request struct {
	id      string
	apply   sdk.Route
	options *route.Options
	remove  *removal // nil: an Apply
	answer  chan error
}

// submit queues r and waits for its answer. The call that gets the lock applies all requests that are queued by then as
// one batch. The cost of a change grows with the number of routes, because it checks whole listeners and saves the
// state. With batches, a thousand routes that arrive together cause only a few changes.
func (d *Driver) submit(r *request) error {
	r.answer = make(chan error, 1)
	d.requesting.Lock()
	d.requests = append(d.requests, r)
	d.requesting.Unlock()

	d.mu.Lock()
	d.requesting.Lock()
	batch := d.requests
	d.requests = nil
	d.requesting.Unlock()
	for len(batch) > 0 {
		var later []*request
		batch, later = oncePerRoute(batch)
		d.applyBatch(batch)
		batch = later
	}
	d.mu.Unlock()
	return <-r.answer
}

// oncePerRoute returns the first request of each route, and the others, which must be checked against the result of the
// first.
func oncePerRoute(all []*request) (batch, later []*request) {
	seen := make(map[string]bool, len(all))
	for _, r := range all {
		if seen[r.id] {
			later = append(later, r)
			continue
		}
		seen[r.id] = true
		batch = append(batch, r)
	}
	return batch, later
}

// applyBatch applies a batch and answers its requests. If it fails, each half is tried alone, so that one bad request
// does not block the others.
func (d *Driver) applyBatch(batch []*request) {
	c, err := d.prepare(batch)
	if err != nil && len(batch) > 1 {
		d.applyBatch(batch[:len(batch)/2])
		d.applyBatch(batch[len(batch)/2:])
		return
	}
	if err == nil {
		err = d.commit(c)
	}
	for _, r := range batch {
		switch {
		case err != nil:
			r.answer <- err
		case r.remove != nil:
			r.answer <- d.forward(command{Remove: r.remove})
		default:
			spec := d.state.Routes[r.id]
			r.answer <- d.forward(command{Apply: &spec})
		}
	}
}

// change is a batch that has been checked and can be committed.
type change struct {
	requests []*request // only those that change something
	next     state.State
	routes   map[string]*route.Route
	rules    map[string]front.Rules      // of the listeners that get routes, by address
	sockets  map[string]*net.TCPListener // of those that are new
	moves    map[string]string           // by address: another one with the same port, to which a route moves
}

// prepare checks a batch and opens its sockets, without changing anything else.
func (d *Driver) prepare(batch []*request) (*change, error) {
	if err := d.checkUsable(); err != nil {
		return nil, err
	}
	c := &change{
		next: d.state, routes: maps.Clone(d.routes),
		rules: make(map[string]front.Rules), sockets: make(map[string]*net.TCPListener), moves: make(map[string]string),
	}
	c.next.State = d.state.Clone()
	for _, r := range batch {
		if err := c.add(r); err != nil {
			return nil, err
		}
	}
	if err := d.prepareListeners(c); err != nil {
		c.closeSockets()
		return nil, err
	}
	return c, nil
}

// add applies one request to the next state. An older generation is refused (I7).
func (c *change) add(r *request) (err error) {
	var changed bool
	foreign := c.next.Foreign[r.id]
	c.next = c.next.Adopted(r.id)
	if r.remove != nil {
		changed, err = c.next.Remove(r.id, r.remove.Generation)
		if changed {
			delete(c.routes, r.id)
			c.next, _ = c.next.WithHold(r.id, nil)
		}
		if foreign {
			delete(c.next.Removed, r.id)
		}
	} else if changed, err = c.next.Apply(r.apply); changed && c.routes[r.id] == nil {
		c.routes[r.id] = route.New(r.id)
	}
	if changed {
		c.requests = append(c.requests, r)
	}
	return err
}

// prepareListeners makes the rules of the listeners that get routes, and opens the sockets of new ones.
func (d *Driver) prepareListeners(c *change) (err error) {
	var byAddress map[string][]sdk.Route
	for _, r := range c.requests {
		address := r.apply.Listen
		if d.predecessorListener(r.id, address) != nil {
			c.moves[d.state.Routes[r.id].Listen] = address
		}
		if _, done := c.rules[address]; done || r.remove != nil {
			continue
		}
		if byAddress == nil {
			byAddress = byListener(c.next.Routes)
		}
		c.rules[address], err = d.listenerRules(byAddress[address], c.routes)
		if err != nil {
			return err
		}
		socket, err := d.openSocket(r.id, address)
		if err != nil {
			return err
		}
		if socket != nil {
			c.sockets[address] = socket
		}
	}
	return nil
}

// closeSockets closes the sockets that were opened for the change.
func (c *change) closeSockets() {
	for _, socket := range c.sockets {
		_ = socket.Close()
	}
}

// commit saves a change and puts it into effect. If it cannot be saved, nothing changes.
func (d *Driver) commit(c *change) error {
	if len(c.requests) == 0 {
		return nil
	}
	before, routes := d.state.Routes, d.routes
	if err := d.save(c.next); err != nil {
		c.closeSockets()
		return err
	}
	d.ways.CloseOthers(d.wantedWays())
	d.routes = c.routes
	left := make(map[string]bool) // addresses that have lost a route
	for _, r := range c.requests {
		if was, existed := before[r.id]; existed && was.Listen != r.apply.Listen {
			left[was.Listen] = true
		}
		if r.remove == nil {
			d.routes[r.id].Apply(r.apply, r.options)
		}
	}
	for address, rules := range c.rules {
		delete(left, address)
		switch socket := c.sockets[address]; {
		case d.departure.over:
			d.listeners[address] = &listenState{}
		case socket != nil:
			d.openListener(address, socket, rules)
		default:
			d.listeners[address].listener.Set(rules)
		}
	}
	for from, to := range c.moves {
		d.closeMoved(from, c.rules[to])
	}
	for address := range left {
		d.updateListener(address)
	}
	for _, r := range c.requests { // after no listener sends requests to them
		if gone := routes[r.id]; r.remove != nil && gone != nil {
			d.removed[r.id] = append(d.removed[r.id], gone)
			gone.Remove(r.remove.Drain)
		}
	}
	d.updateWays()
	d.pruneUnused()
	d.probes.Changed()
	return nil
}
