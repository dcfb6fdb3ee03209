package proxy

import (
	"context"
	"time"

	"github.com/instarhq/instar/plugins/traffic/htpasswd"
	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/state"
	"github.com/instarhq/instar/sdk"
)

// Apply implements sdk.Traffic.
func (d *Driver) Apply(_ context.Context, spec sdk.Route) error {
	if err := validate(spec); err != nil {
		return err
	}
	options, err := decodeRoute(spec.Config)
	if err != nil {
		return err
	}
	err = htpasswd.Check(spec.Filters)
	if err != nil {
		return err
	}
	options.Sticky, options.Filter = spec.Sticky, filter.New(spec.Filters)
	return d.submit(&request{id: spec.ID, apply: spec, options: options})
}

// updateListener gives the listener at an address the rules of its remaining routes, or closes it if there are none.
func (d *Driver) updateListener(address string) {
	p := d.listeners[address]
	rules, err := d.listenerRules(byListener(d.state.Routes)[address], d.routes)
	if err != nil {
		// Removing a route causes no conflict. The only possible reason is a missing certificate file.
		d.logger.Error("the listener keeps its rules", "listener", address, "error", err)
		return
	}
	used := false
	for _, r := range d.state.Routes {
		used = used || r.Listen == address
	}
	switch {
	case p == nil:
	case !used:
		delete(d.listeners, address)
		if p.listener != nil {
			p.listener.Set(front.Rules{TCP: true, Certs: front.NewCertificates(nil, nil, d.logger)})
			p.listener.Close()
		}
	case p.listener != nil:
		p.listener.Set(rules)
	}
}

// Remove implements sdk.Traffic.
func (d *Driver) Remove(_ context.Context, id string, generation uint64, drain time.Duration) error {
	return d.submit(&request{id: id, remove: &removal{id, generation, drain}})
}

func (d *Driver) stateWithout(id string, generation uint64) state.State {
	next := d.state
	next.State = d.state.Clone()
	delete(next.Routes, id)
	next.Removed[id] = max(generation, next.Removed[id])
	next, _ = next.WithHold(id, nil)
	return next
}

// removeRoute drains a route that is no longer in the state.
func (d *Driver) removeRoute(id string, spec sdk.Route, drain time.Duration) {
	if r := d.routes[id]; r != nil {
		delete(d.routes, id)
		d.removed[id] = append(d.removed[id], r)
		d.updateListener(spec.Listen)
		r.Remove(drain)
		d.pruneUnused()
		d.probes.Changed()
	}
}

// Hold implements sdk.Traffic.
func (d *Driver) Hold(_ context.Context, id string, limits sdk.HoldLimits) error {
	if limits.Requests < 0 || limits.Timeout < 0 {
		return sdk.InvalidConfig("limits", "they must not be negative")
	}
	r, err := d.findRoute(id)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Hold(limits)
	d.updateWays()
	if err := d.saveHold(id, &limits); err != nil {
		return err
	}
	return d.forward(command{Hold: &holding{id, limits}})
}

// Release implements sdk.Traffic. For a route that is not held it does nothing.
func (d *Driver) Release(_ context.Context, id string) error {
	r, err := d.findRoute(id)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Release()
	d.updateWays()
	if err := d.saveHold(id, nil); err != nil {
		return err
	}
	return d.forward(command{Release: id})
}

// saveHold stores whether a route is held, so that the next process holds it too if this one is killed.
func (d *Driver) saveHold(id string, limits *sdk.HoldLimits) error {
	next, changed := d.state.WithHold(id, limits)
	if !changed {
		return nil
	}
	return d.save(next)
}

func (d *Driver) findRoute(id string) (*route.Route, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkUsable(); err != nil {
		return nil, err
	}
	if r := d.routes[id]; r != nil {
		return r, nil
	}
	return nil, sdk.NotFound("no route named %q", id)
}
