package services

import (
	"sync"

	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// places has the placement ledger, with the instances in the store and those that a worker is writing.
type places struct {
	mu     sync.Mutex
	ledger *place.Ledger
	taken  map[string]struct{} // instances that are not committed yet
}

func newPlaces() *places { return &places{ledger: place.NewLedger(), taken: map[string]struct{}{}} }

// load builds the ledger again from a view, and from the claims that are not committed yet.
func (p *places) load(view *state.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fresh := place.NewLedger()
	for id := range p.taken {
		if c, ok := p.ledger.Claim(id); ok {
			fresh.Set(id, c)
		}
	}
	for id, inst := range state.Instances.All(view) {
		fresh.Set(id, planning.Claim(view, &inst))
	}
	p.ledger = fresh
}

// update updates the claim of one instance.
func (p *places) update(view *state.View, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if inst, ok := state.Instances.Get(view, id); ok {
		p.ledger.Set(id, planning.Claim(view, &inst))
		delete(p.taken, id)
	} else if _, mine := p.taken[id]; !mine {
		p.ledger.Remove(id)
	}
}

// take finds places, and claims them for new ids.
func (p *places) take(
	req place.Request, targets []place.Target, newID func() string,
) (ids []string, keys []place.Key, refusal place.Refusal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys, refusal = p.ledger.PlaceOrRefuse(req, targets)
	for _, k := range keys {
		id := newID()
		for p.ledger.Has(id) {
			id = newID()
		}
		p.ledger.Set(id, place.Claim{Key: k, Service: req.Service, Revision: req.Revision, Resources: req.Resources})
		p.taken[id] = struct{}{}
		ids = append(ids, id)
	}
	return ids, keys, refusal
}

// keep marks instances as committed. From then on update maintains their claims.
func (p *places) keep(ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		delete(p.taken, id)
	}
}

// release removes the claims of instances that were not committed. If one was committed after all, update adds it
// again.
func (p *places) release(ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if _, mine := p.taken[id]; mine {
			p.ledger.Remove(id)
			delete(p.taken, id)
		}
	}
}

// randomID returns a new instance id.
func randomID(service string) string { return service + "-" + planning.RandomText() }
