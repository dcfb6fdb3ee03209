package proxy

import (
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk"
)

// adoptLimited does for the previous process what its release cannot do itself; see handover.KeepRoute. d.mu must be
// held.
func (d *Driver) adoptLimited() {
	if err := handover.MarkPredecessorDraining(d.launchDir); err != nil {
		d.logger.Warn("the daemon may end the previous process before its connections have ended", "error", err)
	}
	d.predecessor.generations = make(generations, len(d.state.Routes))
	for id, r := range d.state.Routes {
		d.predecessor.generations[id] = r.Generation
	}
}

// generations has the generation of each route in a limited process.
type generations map[string]uint64

// raise returns a route with a generation that the process accepts. It would ignore a lower one, which a route has
// after another cluster has adopted it. This process has checked the order already (I7).
func (g generations) raise(r sdk.Route) *sdk.Route {
	r.Generation = max(r.Generation, g[r.ID]+1)
	g[r.ID] = r.Generation
	return &r
}
