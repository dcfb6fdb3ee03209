package plane

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// keysOf returns the keys that are in one of two maps, each once.
func keysOf[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.Collect(maps.Keys(a))
	for key := range b {
		if _, has := a[key]; !has {
			keys = append(keys, key)
		}
	}
	return keys
}

// applyPlan creates and removes the outlets with some ids, and the members that they need. r.mu must be held.
func (r *Relay) applyPlan(ids []string) {
	for node, m := range r.members {
		m.setAddress(r.desired.Plan.Members[node].Relay)
	}
	for _, id := range ids {
		r.applyEndpoint(id)
	}
	for node, m := range r.members {
		if m.outlets == 0 {
			m.close()
			delete(r.members, node)
		}
	}
	r.updateOutlets(ids)
}

func (r *Relay) applyEndpoint(id string) {
	e, isWanted := r.desired.Endpoints.Reaches[id]
	// After a restore the node of an instance may be unknown. Its outlet then stays as it is.
	if o := r.outlets[id]; o != nil && (!isWanted || e.Node != "" && e.Node != o.endpoint.Node) {
		r.removeOutlet(id)
	}
	if !isWanted {
		r.addresses.set(id, netip.AddrPort{})
		return
	}
	if r.outlets[id] == nil {
		o, err := newOutlet(e, r.addresses.all[id])
		if err != nil {
			r.problems = append(r.problems, err.Error())
			return
		}
		if o.address != r.addresses.all[id] { // else proxies have this address in their routes
			r.unreported[id] = time.Now()
		}
		r.addOutlet(id, o)
	}
	r.outlets[id].member.setUrgent(id, r.desired.Endpoints.Urgent[id])
}

func (r *Relay) addOutlet(id string, o *outlet) {
	node := o.endpoint.Node
	if r.members[node] == nil {
		r.members[node] = newMember(node, r.desired.Plan.Members[node].Relay, r.trust, r.memberChanged)
	}
	o.member = r.members[node]
	o.member.outlets++
	r.outlets[id] = o
}

func (r *Relay) removeOutlet(id string) {
	o := r.outlets[id]
	o.close()
	o.member.outlets--
	o.member.setUrgent(id, false)
	delete(r.outlets, id)
	delete(r.unreported, id)
	r.changes.add(id)
}

// takeOutlet creates an outlet with the listener of the previous process.
func (r *Relay) takeOutlet(e plan.Endpoint, l *net.TCPListener) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &outlet{endpoint: e, address: l.Addr().(*net.TCPAddr).AddrPort(), listener: l}
	r.addOutlet(e.ID(), o)
	go r.accept(l, o.member, e)
}

// memberChanged updates the outlets whose instances have become reachable or unreachable; nil: all.
func (r *Relay) memberChanged(ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isRestored || !r.retired.IsZero() {
		return // the files belong to another process
	}
	if ids == nil {
		ids = slices.Collect(maps.Keys(r.outlets))
	}
	r.updateOutlets(ids)
}

// updateOutlets opens the outlets of reachable instances, and closes those of unreachable ones. An outlet stays as it
// is while the state of its instance is unknown, because it may come open from the previous process. r.mu must be held.
func (r *Relay) updateOutlets(ids []string) {
	for _, id := range ids {
		o := r.outlets[id]
		if o == nil {
			continue
		}
		known, up := o.member.state(id)
		var err error
		switch {
		case up:
			err = o.open(func(l net.Listener) { r.accept(l, o.member, o.endpoint) })
			delete(r.unreported, id)
		case known:
			err = o.refuse()
		}
		if err != nil {
			r.problems = append(r.problems, fmt.Sprintf("instance %s cannot be reached at %s: %v", id, o.address, err))
			r.removeOutlet(id) // the next reload creates it again, with another port
			r.addresses.set(id, netip.AddrPort{})
			continue
		}
		r.addresses.set(id, o.address)
		r.changes.add(id)
	}
	if err := r.addresses.save(); err != nil {
		r.log.Error("cannot save the addresses of the outlets; they change if the relay crashes", "error", err)
	}
}
