package proxy

import (
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/state"
	"github.com/instarhq/instar/sdk"
)

// startTimeout bounds the start, and each step of a takeover.
const startTimeout = 10 * time.Second

// startPoll is the pause between attempts to take the lock or to reach the running process.
const startPoll = 5 * time.Millisecond

// start begins to serve the routes of a state directory. If a process serves them already, its sockets are taken over;
// otherwise the state is read from disk. d.starting must be held. Further calls do nothing.
func (d *Driver) start(dir string) error {
	d.mu.Lock()
	started := d.dir != ""
	d.mu.Unlock()
	if started || d.takeOverLost(dir) {
		return nil
	}
	for deadline := time.Now().Add(startTimeout); ; <-time.After(startPoll) {
		link, err := handover.Dial(dir)
		switch {
		case err == nil:
			if err = d.takeOver(dir, link); err == nil {
				return nil
			}
			_ = link.Close()
		case errors.Is(err, handover.ErrNoProcess):
			var lock *handover.Lock
			lock, err = handover.TakeLock(dir)
			if err == nil {
				return d.restore(dir, lock)
			}
			if !errors.Is(err, handover.ErrLocked) {
				return err
			}
		default:
			return err
		}
		// Another process is just starting or ending.
		if time.Now().After(deadline) {
			return err
		}
	}
}

// takeOverLost takes over from a process that still serves although its state directory was deleted; false if there is
// none.
func (d *Driver) takeOverLost(dir string) bool {
	link, err := handover.DialLost(dir)
	if err != nil {
		return false
	}
	if err = d.takeOver(dir, link); err != nil {
		_ = link.Close()
		d.logger.Warn("cannot take over from a process whose state directory was deleted", "error", err)
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.save(d.state); err != nil {
		d.logger.Error("cannot save the state that was taken over; the next change saves it", "error", err)
	}
	return true
}

// restore serves the routes of the state on disk.
func (d *Driver) restore(dir string, lock *handover.Lock) error {
	s, err := state.Load(dir)
	if err != nil {
		return errors.Join(err, lock.Release())
	}
	door, err := handover.Listen(dir)
	if err != nil {
		return errors.Join(err, lock.Release())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dir, d.lock, d.control = dir, lock, door
	d.loadState(s)
	for id, limits := range s.Holds { // before the listeners open
		if r := d.routes[id]; r != nil {
			r.Hold(limits)
		}
	}
	for _, address := range d.addresses() {
		d.reopenListener(address)
	}
	d.updateWays()
	d.probes.Changed()
	go d.awaitSuccessor(door)
	return nil
}

// loadState makes s the state, and its routes. Listeners are not opened.
func (d *Driver) loadState(s state.State) {
	delete(s.Routes, handover.KeepRoute) // only for the process that has got it
	delete(s.Foreign, handover.KeepRoute)
	d.state = s
	if s.Configure != nil {
		if settings, err := decodeTarget(s.Configure.Config); err == nil {
			d.server.Set(settings)
			d.names.Serve(settings.Names)
		} else {
			d.logger.Error("the stored configuration is not valid for this version; using defaults until Configure",
				"error", err)
		}
	}
	d.routes = make(map[string]*route.Route)
	for id, spec := range s.Routes {
		r := route.New(id)
		r.Apply(spec, d.optionsOf(spec))
		d.routes[id] = r
	}
}

// optionsOf decodes the options of a stored route, which another version may have accepted.
func (d *Driver) optionsOf(spec sdk.Route) *route.Options {
	options, err := decodeRoute(spec.Config)
	if err != nil {
		d.logger.Error("the stored options of the route are not valid for this version; using defaults",
			"route", spec.ID, "error", err)
		options, err = decodeRoute(nil)
		if err != nil {
			options = &route.Options{ResponseTimeout: time.Minute}
		}
	}
	options.Sticky, options.Filter = spec.Sticky, filter.New(spec.Filters)
	return options
}

// addresses returns the addresses of all listeners, sorted.
func (d *Driver) addresses() []string {
	set := make(map[string]bool)
	for _, r := range d.state.Routes {
		set[r.Listen] = true
	}
	return slices.Sorted(maps.Keys(set))
}

// takeOver receives the state and the listening sockets of the process at the other end of the link, begins to serve,
// and then tells that process to stop accepting connections.
func (d *Driver) takeOver(dir string, link *handover.Link) error {
	link.SetTimeout(startTimeout)
	if err := link.Send(hello{Format: linkFormat}); err != nil {
		return err
	}
	var got offer
	if err := link.Receive(&got); err != nil {
		return err
	}
	if got.Refusal != "" {
		return errors.New(got.Refusal)
	}
	s, err := state.Decode(got.State)
	if err != nil {
		return err
	}
	sockets := make(map[string]*net.TCPListener)
	for _, address := range got.Listeners {
		sockets[address], err = link.ReceiveSocket()
		if err != nil {
			break
		}
	}
	if err != nil {
		delete(sockets, "")
		for _, ln := range sockets {
			if ln != nil {
				_ = ln.Close() // our copy
			}
		}
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	_, isLimited := s.Routes[handover.KeepRoute]
	d.loadState(s)
	d.openListeners(sockets)
	for id, h := range got.Holds {
		if r := d.routes[id]; r != nil {
			r.Hold(h)
		}
	}
	if err := d.replacePredecessor(dir, link); err != nil {
		d.abortTakeOver()
		return err
	}
	d.predecessor.knowsFilters = got.Filters
	if isLimited {
		d.adoptLimited()
	}
	return nil
}

// openListeners starts listeners on the given sockets, and opens those that the previous process could not open.
func (d *Driver) openListeners(sockets map[string]*net.TCPListener) {
	routes := byListener(d.state.Routes)
	for _, address := range d.addresses() {
		ln := sockets[address]
		if ln == nil {
			d.reopenListener(address)
			continue
		}
		rules, err := d.listenerRules(routes[address], d.routes)
		if err != nil {
			d.logger.Error("cannot take over the listener", "listener", address, "error", err)
			_ = ln.Close() // this process's copy; the port is free when the previous process closes its own
			d.reopenListener(address)
			continue
		}
		d.openListener(address, ln, rules)
	}
	for address, ln := range sockets {
		if d.listeners[address] == nil {
			_ = ln.Close() // no route uses it
		}
	}
}

// replacePredecessor makes the previous process stop accepting, and takes its lock.
func (d *Driver) replacePredecessor(dir string, link *handover.Link) error {
	if err := link.Send(serving{}); err != nil {
		return err
	}
	var r retired
	if err := link.Receive(&r); err != nil {
		d.logger.Warn("the previous process ended during the takeover", "error", err)
	}
	var lock *handover.Lock
	var err error
	for deadline := time.Now().Add(startTimeout); ; <-time.After(startPoll) {
		lock, err = handover.TakeLock(dir)
		if err == nil {
			break
		}
		if !errors.Is(err, handover.ErrLocked) || time.Now().After(deadline) {
			return err
		}
	}
	door, err := handover.Listen(dir)
	if err != nil {
		return errors.Join(err, lock.Release())
	}
	link.SetTimeout(0)
	d.dir, d.lock, d.control = dir, lock, door
	d.predecessor = newPredecessor(link, d.logger)
	d.updateWays()
	d.probes.Changed()
	go d.awaitSuccessor(door)
	return nil
}

// abortTakeOver closes everything that takeOver has opened.
func (d *Driver) abortTakeOver() {
	for _, p := range d.listeners {
		if p.listener != nil {
			p.listener.Close()
		}
	}
	d.listeners = make(map[string]*listenState)
	d.routes = make(map[string]*route.Route)
	d.state = state.New()
	d.names.Serve(nil)
	d.server.CloseAll()
	d.server = front.NewServer(d.logger)
}
